package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// Blockers explains, by source, which sessions wait for locks. It shows neither statements nor accounts.
func Blockers(all api.Transactions) map[string][]api.Why {
	bySource := map[string][]api.Why{}
	for _, source := range all.Sources {
		for _, wait := range source.Waits {
			bySource[source.Source] = append(bySource[source.Source], lockWait(source.Source, wait, all.Transactions))
		}
	}
	return bySource
}

func lockWait(source string, wait api.LockWait, listed []api.Transaction) api.Why {
	lock := "a row lock"
	if wait.State != "" {
		lock = fmt.Sprintf("a lock, in the state %q", wait.State)
	}
	why := api.Why{Text: fmt.Sprintf("In source %s, %s %s waited for %s, for up to %s.",
		source, counted(wait.Sessions, "session"), verb(wait.Sessions, "has", "have"), lock, roughly(wait.LongestMs))}

	var suspects []api.Transaction
	for _, t := range listed {
		if slices.Contains(wait.Holders, t.ID) || slices.Contains(wait.Candidates, t.ID) {
			suspects = append(suspects, t)
		}
	}

	if len(wait.Holders) > 0 {
		why.Next = "quiesce transaction kill " + argument(wait.Holders[0]) + " --reason 'it blocks others'"
		for _, t := range suspects {
			why.Text += fmt.Sprintf(" The transaction of %s blocks %s.", describeTransaction(t), counted(t.Waiters, "session"))
			if t.ID == wait.Holders[0] {
				why.Next = cmp.Or(whyNoKill(t), why.Next)
			}
		}
		return why
	}

	why.Text += " MySQL does not say who holds it."
	for _, t := range suspects {
		why.Text += fmt.Sprintf(" It may be the transaction of %s.", describeTransaction(t))
	}
	why.Next = wait.Advice
	return why
}

func describeTransaction(t api.Transaction) string {
	facts := "open for " + roughly(t.AgeMs)
	if t.InstanceName != "" {
		facts = "instance " + t.InstanceName + ", " + facts
	}
	return fmt.Sprintf("connection %d (%s)", t.Thread, facts)
}

// whyNoKill returns advice for a transaction that no command can end, or "".
func whyNoKill(t api.Transaction) string {
	switch {
	case t.Killed:
		return "Wait until MySQL has rolled it back."
	case t.Thread == 0:
		return "Commit it or roll it back if XA RECOVER lists it. Otherwise wait until MySQL has rolled it back."
	}
	return ""
}
