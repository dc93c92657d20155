package fsm

import "testing"

// grown is a command with two added fields, of which one is optional.
type grown struct {
	Tick
	asked, optional bool
}

func (c grown) level() int          { return levelIf(c.asked || c.optional, 1) }
func (c grown) reduced(int) Command { return grown{asked: c.asked} }

func TestLevel_OnlyOptionalFieldsAreLeftOutAndOnlyForOlderNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given, want    grown
		members, needs int
	}{
		{grown{}, grown{}, 0, 0},
		{grown{optional: true}, grown{}, 0, 0},
		{grown{optional: true}, grown{optional: true}, 1, 1},
		{grown{asked: true, optional: true}, grown{asked: true}, 0, 1},
	} {
		if got := (Op{Command: c.given}).For(c.members); got.Command != c.want || got.Level() != c.needs {
			t.Errorf("%+v for level %d is %+v and needs level %d", c.given, c.members, got.Command, got.Level())
		}
	}
}
