package httpapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
)

// A refusal of the state machine names no other object. The API looks that up, as far as the caller may see it.

// clearerDetail returns what exactly stands in the way of a refused command, or "" if the state machine's own detail will do.
func (s *Server) clearerDetail(c fsm.Command, code fsm.Code) (detail string) {
	switch c := c.(type) {
	case fsm.StartReconciliation:
		if code == fsm.CodeReconciliationRunning {
			s.view(func(v view) { detail = v.unfinishedText(c.Mapping) })
		}
	case fsm.NewRollout:
		if code == fsm.CodeRolloutRunning {
			s.view(func(v view) { detail = v.blockingRolloutText(c.Rules.Services) })
		}
	case fsm.StartRollout:
		if code == fsm.CodeRolloutRunning {
			s.view(func(v view) {
				draft, _ := v.Rollout(c.ID) // if it is gone, the state machine's detail stands
				detail = v.blockingRolloutText(draft.Rules.Services)
			})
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

// blockingRolloutText names an unfinished rollout of one of the services. It names no other service, which the caller may not see.
func (v view) blockingRolloutText(services []string) (detail string) {
	v.Rollouts(0, func(p fsm.Rollout) bool {
		shared := slices.IndexFunc(services, func(name string) bool { return slices.Contains(p.Rules.Services, name) })
		if shared >= 0 && (p.State == fsm.RolloutRunning || p.State == fsm.RolloutPaused) {
			detail = fmt.Sprintf("rollout %d of %s is still %s; let it finish, or run `quiesce rollout cancel %[1]d`", p.ID, services[shared], p.State)
		}
		return detail == ""
	})
	return detail
}
