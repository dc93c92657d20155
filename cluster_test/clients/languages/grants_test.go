package languages

import "testing"

func TestGrants_WorkAtTheSameTimeIsCounted(t *testing.T) {
	t.Parallel()
	const first = "work 1 100\nwork 1 200\nthe agent has gone\nwork 9 900\n"
	for second, want := range map[string]int{
		"work 2 201\nwork 2 899\n": 0,
		"work 2 300\nwork 3 3":     0, // the last line is not complete
		"work 2 199\n":             1,
		"work 2 300\nwork 2 901\n": 1,
		"work 2 110\nwork 3 120\n": 2,
		"work 2 50\n":              1, // a higher token before a lower one
		"work 1 300\n":             1, // one token for two programs
	} {
		if got := overlapsIn(append(grantsIn("first", first), grantsIn("second", second)...)); len(got) != want {
			t.Errorf("%q has the overlaps %q, want %d", second, got, want)
		}
	}
}
