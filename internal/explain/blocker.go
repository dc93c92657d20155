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

// Unwatched explains why Quiesce cannot see the waits of a source.
func Unwatched(source api.TransactionSource) api.Why {
	return api.Why{Text: sentence("In source " + source.Source + ", Quiesce cannot see whether sessions wait for locks, because of " + source.Detail),
		Next: "To find a statement that has been running for long, as an administrator of MySQL, run: SHOW FULL PROCESSLIST"}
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
				why.Next = cmp.Or(whyNoKill(t, wait), why.Next)
			}
		}
		return why
	}

	why.Text += " MySQL does not say who holds it."
	for _, t := range suspects {
		why.Text += fmt.Sprintf(" It may be the transaction of %s.", describeTransaction(t))
	}
	if unlisted := wait.Unlisted + len(wait.Candidates) - len(suspects); unlisted > 0 {
		why.Text += fmt.Sprintf(" %s could hold it, and %s not listed here.", counted(unlisted, "more transaction"), verb(unlisted, "is", "are"))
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

// whyNoKill returns advice for a transaction that no command of Quiesce can end, or "".
func whyNoKill(t api.Transaction, wait api.LockWait) string {
	switch {
	case t.Killed:
		return "Wait until MySQL has rolled it back."
	case t.Thread == 0:
		return "Commit it or roll it back if XA RECOVER lists it. Otherwise wait until MySQL has rolled it back."
	case wait.CannotKill:
		return fmt.Sprint("Quiesce's account may not end connections, so as an administrator of MySQL, run: KILL CONNECTION ", t.Thread)
	}
	return ""
}
