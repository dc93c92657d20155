package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// LimitBytes is the name of the limit on the size of the whole state. The other limits have the names of their tables.
const LimitBytes = "bytes"

// nearlyFullPercent is the use of a limit from which the state counts as nearly full.
const nearlyFullPercent = 80

// Limit says how much of one limit of the replicated state is used.
type Limit struct {
	Name      string
	Used, Max int
}

// limitTexts has for each limit what it counts, and how an operator makes room.
var limitTexts = map[string]struct{ unit, next string }{
	LimitBytes:  {"MiB", "Look for events that are not delivered with `quiesce outbox stats`, and for locks that are not released with `quiesce lock ls`."},
	"sessions":  {"sessions", "Find the client that does not close its sessions: quiesce session ls"},
	"locks":     {"locks", "Find the client that does not release its locks: quiesce lock ls"},
	"tickets":   {"waits for locks", "Find the locks that many clients wait for: quiesce lock ls"},
	"services":  {"services", "Remove the services that are no longer used: quiesce service rm NAME"},
	"instances": {"instances", "An instance counts for ten minutes after its end, so look for a program that restarts in a loop: quiesce instance ls"},
	"mappings":  {"mappings", "Remove the caches that are no longer used: quiesce cache rm NAME"},
	"events":    {"pending events", "Find out what holds up the deliveries: quiesce outbox stats"},
	"prepared":  {"prepared transactions", "Find the transactions that do not end: quiesce outbox prepared"},
	"dead":      {"dead letters", "Replay or discard them: quiesce outbox dead ls"},
}

// Limits returns a cause for each limit of which half or more is used. From there on the cluster may refuse requests,
// because one access token may use only half of a limit.
func Limits(limits []Limit) []api.Why {
	var causes []api.Why
	for _, l := range limits {
		var format string
		switch {
		case l.Used >= l.Max:
			format = "The state is full: it has %s. There is no room for more."
		case l.Used >= l.Max/100*nearlyFullPercent:
			format = "The state is nearly full: it has %s."
		case l.Used >= l.Max/2:
			format = "The state is at least half full: it has %s. One access token may use only half."
		default:
			continue
		}
		causes = append(causes, api.Why{Text: fmt.Sprintf(format, l.amount()), Next: limitTexts[l.Name].next})
	}
	return causes
}

func (l Limit) amount() string {
	used, most := l.Used, l.Max
	if l.Name == LimitBytes {
		used, most = used>>20, most>>20
	}
	return fmt.Sprintf("%d of %d %s", used, most, limitTexts[l.Name].unit)
}
