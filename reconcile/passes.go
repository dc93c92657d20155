package reconcile

import (
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
)

// The reconciliations of a target share their passes over its keys. Only a few may run at once, so a pass also collects the keys of the
// repairs that wait for their turn. Such a pass has begun after their causes, and after the readers that could still store an old row.

func (p Parts) newPasses() map[string]*keyscan.Passes {
	all := map[string]*keyscan.Passes{}
	for name, target := range p.Targets {
		all[name] = &keyscan.Passes{Target: target, Expected: func() []keyscan.Request { return p.expectedScans(name) }}
	}
	return all
}

// expectedScans returns a request for each ready repair of a target that has not come to its keys yet.
func (p Parts) expectedScans(target string) (requests []keyscan.Request) {
	for name, since := range p.ReadyRepairs() {
		var record fsm.Mapping
		var repair fsm.Reconciliation
		p.Log.View(func(s *fsm.State) {
			record, _ = s.Mapping(name)
			need, _ := s.NeedOf(name)
			repair, _ = s.Reconciliation(need.Reconciliation)
		})
		if record.Target != target || repair.Phase == fsm.ReconciliationKeys {
			continue
		}

		if rule, err := p.compile(record); err == nil {
			requests = append(requests, keyscan.Request{Cache: name, Prefixes: rule.Prefixes(), After: since})
		}
	}
	return requests
}

// joinPass asks for the keys after the last checkpoint. A ready repair takes any pass that has begun since it became ready, and keeps the
// one that it has. Any other reconciliation gets a new pass, which also has the keys that have appeared while it read its rows.
func (p *reconciliation) joinPass() {
	var need fsm.Need
	p.log.View(func(s *fsm.State) { need, _ = s.NeedOf(p.name) })
	since, isReady := p.readyRepairs()[p.name]

	takesEarlierPass := isReady && need.Reconciliation == p.logged.ID && p.logged.Phase == fsm.ReconciliationRows
	if takesEarlierPass && p.keys != nil {
		return
	}
	if !takesEarlierPass {
		since = time.Now()
	}

	p.leavePass()
	request := keyscan.Request{Cache: p.name, Prefixes: p.mapping.Prefixes(), After: since}
	p.keys = p.passes[p.declared.Target].Join(request, p.logged.Scan.Cursor, p.logged.Scan.Life)
}

func (p *reconciliation) leavePass() {
	if p.keys != nil {
		p.keys.Leave()
		p.keys = nil
	}
}

func (t *Task) forgetUnexpectedKeys() {
	for _, passes := range t.passes {
		passes.ForgetUnexpected()
	}
}
