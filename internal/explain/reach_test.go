package explain

import (
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestDisks_AreNamedWhenLittleIsFree(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	for _, c := range []struct {
		size, free uint64
		named      bool
	}{
		{0, 0, false}, {20 * gib, 3 * gib, false}, {20 * gib, gib, true}, {gib, gib / 5, true},
		{2000 * gib, 20 * gib, false}, {2000 * gib, 9 * gib, true},
	} {
		if causes := Disks([]api.Node{{ID: "n1", DiskBytes: c.size, DiskFreeBytes: c.free}}); (len(causes) == 1) != c.named {
			t.Errorf("%d of %d bytes are free: %v", c.free, c.size, causes)
		}
	}
}

func TestReach_NamesTheFileOfTheNodeThatIsToBeChecked(t *testing.T) {
	t.Parallel()
	got := Reach("n1", []Reached{{What: "the source main", By: []string{"n1"}, Not: []string{"n2"}, ConfigFile: "/etc/my nodes/n2.yaml"}})
	if want := "Check the network and the account on n2: quiesce-node check --config '/etc/my nodes/n2.yaml'"; got[0].Next != want {
		t.Errorf("got %q, want %q", got[0].Next, want)
	}
}

func TestReach_SaysWhoReachesWhat(t *testing.T) {
	t.Parallel()
	var got []string
	for _, cause := range Reach("n1", []Reached{
		{What: "the HTTP port of n1", Node: "n1", By: []string{"n2"}, Not: []string{"n3"}},
		{What: "the source main", By: []string{"n1", "n2", "n3"}},
		{What: "the target cache", Not: []string{"n1", "n2", "n3"}},
	}) {
		got = append(got, cause.Text)
	}
	want := []string{
		"n3 cannot reach the HTTP port of n1, but n2 can. Requests that go through n3 fail.",
		"n1, n2 and n3 cannot reach the target cache.",
		"All nodes that answer can reach the source main.",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
