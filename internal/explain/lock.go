package explain

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// HoldersMax is the number of holders that [Lock] lists.
const HoldersMax = 10

// Lock says who holds a lock and who waits. cycle is a deadlock of one of its waiters, if there is one. busy returns
// what keeps a holder, such as other locks that it waits for.
func Lock(l api.Lock, cycle []api.WaitFor, busy func(api.Holder) []api.Why) api.Why {
	waiting := counted(l.Waiting, "waiter") // it comes first, because the times that follow a sentence are not about the waiters
	if l.Waiting == 0 {
		waiting = "no waiters"
	}

	var w api.Why
	switch {
	case l.HoldersTotal > 0:
		w = api.Why{Text: fmt.Sprintf("%s has %s and is held by %s.", l.Name, waiting, holders(l)), SinceMs: max(1, l.Holders[0].HeldMs)}
		if l.Waiting > 0 && len(cycle) == 0 && l.Holders[0].RevokedInMs == 0 {
			w.Next = "To ask for it back: quiesce lock revoke --reason TEXT " + argument(l.Name)
		}
	case l.DelayRemainingMs > 0 && l.HeldOn:
		w = api.Why{Text: fmt.Sprintf("%s has %s and stays locked for the minimum time that its last holder asked for.", l.Name, waiting), EndsInMs: l.DelayRemainingMs,
			Next: "To end that now: quiesce lock release --force --reason TEXT " + argument(l.Name)}
	case l.DelayRemainingMs > 0:
		w = api.Why{Text: fmt.Sprintf("%s has %s and is given to nobody yet, because its last holder was lost and may still be running.", l.Name, waiting), EndsInMs: l.DelayRemainingMs,
			Next: "If you know that it has stopped: quiesce lock release --force --reason TEXT " + argument(l.Name)}
	case l.Waiting > 0:
		first := l.Queue[0]
		w = api.Why{Text: fmt.Sprintf("%s has %s, but nobody holds it.", l.Name, waiting), Children: []api.Why{{EndsInMs: first.RemainingMs,
			Text: fmt.Sprintf("%s is first in the queue, and needs %s at once.", cmp.Or(first.SessionName, first.Session), counted(max(1, len(first.Names)), "lock")),
			Next: "quiesce lock show " + argument(l.Name)}}}
	default:
		w = api.Why{Text: l.Name + " is free."}
	}

	if len(cycle) > 0 {
		w.Children = append([]api.Why{deadlock(cycle)}, w.Children...)
	}
	for _, h := range l.Holders[:min(len(l.Holders), HoldersMax)] {
		w.Children = append(w.Children, holder(h, busy(h)))
	}
	if rest := l.HoldersTotal - HoldersMax; rest > 0 {
		w.Children = append(w.Children, api.Why{Text: fmt.Sprintf("And %d more.", rest)})
	}
	return w
}

func holders(l api.Lock) string {
	who := counted(l.HoldersTotal, "holder")
	if l.HoldersTotal == 1 {
		who = holderName(l.Holders[0])
	}
	if l.Limit > 0 {
		who += fmt.Sprintf(" with %d of %d permits", l.InUse, l.Limit)
	}
	return who
}

func holder(h api.Holder, busy []api.Why) api.Why {
	name := holderName(h)
	w := api.Why{Text: fmt.Sprintf("%s holds it with fencing token %d.", name, h.Token), SinceMs: max(1, h.HeldMs), Children: busy}
	switch {
	case h.RevokedInMs > 0:
		w.Text, w.SinceMs, w.EndsInMs = sentence(fmt.Sprintf("%s has been asked to release it: %s", name, h.RevokeReason)), 0, h.RevokedInMs
	case h.Unclaimed:
		w.Text = name + " was granted it, and has not claimed it yet."
	}
	return w
}

// holderName returns the name of a holder's session. If that is an agent's, the holder's own process comes first.
func holderName(h api.Holder) string {
	name := cmp.Or(h.SessionName, h.Session)
	if process, _ := api.AgentProcess(h.Owner); process != "" {
		return process + " at " + name
	}
	return name
}

func deadlock(cycle []api.WaitFor) api.Why {
	steps := make([]string, len(cycle))
	for i, w := range cycle {
		steps[i] = fmt.Sprintf("%s waits for %s behind %s", cmp.Or(w.SessionName, w.Session), w.Name, cmp.Or(w.BlockedByName, w.BlockedBy))
	}
	return api.Why{Text: "This is a deadlock: " + strings.Join(steps, ", and ") + ".", Next: fmt.Sprint("End one of the waits: quiesce lock cancel ", cycle[0].Ticket)}
}

// Waits says that a holder itself waits for locks. Without names, the caller may not know which.
func Waits(names []string, remainingMs uint64) api.Why {
	if len(names) == 0 {
		return api.Why{Text: "That holder is waiting for another lock.", EndsInMs: remainingMs}
	}
	return api.Why{Text: "That holder is waiting for " + strings.Join(names, " and ") + ".", EndsInMs: remainingMs, Next: "quiesce why " + argument("lock/"+names[0])}
}
