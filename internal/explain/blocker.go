package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// Blockers explains, by source, the long transactions for which others wait. It shows neither statements nor accounts.
func Blockers(transactions []api.Transaction) map[string][]api.Why {
	const namedMax = 3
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
		if t.Killed || t.Thread == 0 {
			why.Next = "Wait until MySQL has rolled it back."
		}
		all[t.Source] = append(all[t.Source], why)
	}
	return all
}
