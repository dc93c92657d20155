package fsm

import "testing"

// grown is a command with two added fields, of which one is optional.
type grown struct {
	Tick
	asked, optional bool
}

func (c grown) level() int       { return levelIf(c.asked || c.optional) }
func (c grown) reduced() Command { return grown{asked: c.asked} }

func TestLevel_OnlyOptionalFieldsAreLeftOutAndOnlyForOlderNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given, want    grown
		members, needs int
	}{
		{grown{}, grown{}, LevelMin, 0},
		{grown{optional: true}, grown{}, LevelMin, 0},
		{grown{optional: true}, grown{optional: true}, Level, Level},
		{grown{asked: true, optional: true}, grown{asked: true}, LevelMin, Level},
	} {
		if got := (Op{Command: c.given}).For(c.members); got.Command != c.want || got.Level() != c.needs {
			t.Errorf("%+v for level %d is %+v and needs level %d", c.given, c.members, got.Command, got.Level())
		}
	}
}
