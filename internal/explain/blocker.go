package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// Blockers explains, by source, the long transactions for which others wait. It shows neither statements nor accounts.
func Blockers(transactions []api.Transaction) map[string][]api.Why {
	const namedMax = 3
	candidates := map[string]int{}
	for _, t := range transactions {
		candidates[t.Source] += min(t.Waiters, 1)
	}

	all := map[string][]api.Why{}
	for _, t := range transactions {
		if t.Waiters == 0 || len(all[t.Source]) == namedMax {
			continue
		}

		owner := fmt.Sprint("connection ", t.Thread)
		if t.InstanceName != "" {
			owner += " (instance " + t.InstanceName + ")"
		}
		why := api.Why{
			Text: fmt.Sprintf("A transaction in source %s probably blocks %s: that of %s, which has been open for %s.",
				t.Source, counted(t.Waiters, "session"), owner, roughly(t.AgeMs)),
			Next: "quiesce transaction kill " + argument(t.ID) + " --reason 'it blocks others'",
		}
		switch n := candidates[t.Source]; {
		case t.Killed:
			why.Next = "Wait until MySQL has rolled it back."
		case n > 1:
			why.Text += fmt.Sprintf(" It is one of %d that may hold the lock.", n)
			why.Next = "Find the holder in MySQL, for example in sys.innodb_lock_waits. If it is this one: " + why.Next
		}
		if t.Thread == 0 && !t.Killed {
			why.Next = "Commit it or roll it back if XA RECOVER lists it. Otherwise wait until MySQL has rolled it back."
		}
		all[t.Source] = append(all[t.Source], why)
	}
	return all
}
