package httpapi

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
)

// The state stores a refusal under its idempotency key, so the state machine cannot change its words. The API says more instead.

// clearerDetail returns what exactly stands in the way of a refused command, or "" if the state machine's own detail will do.
func (s *Server) clearerDetail(c fsm.Command, code fsm.Code) (detail string) {
	switch c := c.(type) {
	case fsm.AcquireLock:
		if code == fsm.CodeInvalid {
			detail = exceededLimit(c)
		}
	case fsm.StartReconciliation:
		if code == fsm.CodeReconciliationRunning {
			s.view(func(v view) { detail = v.unfinishedText(c.Mapping) })
		}
	}
	return detail
}

func (v view) unfinishedText(mapping string) string {
	p, exists := v.Unfinished(mapping)
	if !exists {
		return ""
	}
	return fmt.Sprintf("reconciliation %d of %s is still %s", p.ID, mapping, strings.ReplaceAll(string(p.State), "_", " "))
}

func exceededLimit(c fsm.AcquireLock) string {
	switch {
	case len(c.Wants) == 0 || len(c.Wants) > fsm.WantsMax:
		return fmt.Sprintf("a request must name 1 to %d locks", fsm.WantsMax)
	case c.WaitMs > fsm.WaitMaxMs:
		return fmt.Sprintf("the wait may be at most %d ms", fsm.WaitMaxMs)
	case c.DelayMs > fsm.LockDelayMaxMs:
		return fmt.Sprintf("the lock delay may be at most %d ms", fsm.LockDelayMaxMs)
	case len(c.Owner) > fsm.NameBytesMax || strings.Contains(c.Owner, "\x00"):
		return fmt.Sprintf("the owner may have at most %d bytes, and no NUL character", fsm.NameBytesMax)
	case len(c.Value) > fsm.ValueBytesMax:
		return fmt.Sprintf("the value may have at most %d bytes", fsm.ValueBytesMax)
	}
	return ""
}
