package reaper

import (
	"fmt"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// roster lists the instances that reported connections. It reads the state when it is needed and something has changed.
type roster struct {
	log     leader.Log
	changed <-chan struct{}

	mu   sync.Mutex
	read bool
	list []fsm.Instance
}

// claim has the instances that reported a connection.
type claim struct {
	instance, name string
	doom           string // why its transactions must be killed; empty if it may have them
	reportedAt     uint64 // cluster time
	endedAt        uint64 // 0 while it is alive
	proved         bool   // its id was issued by this server, since its last start
	foreign        bool   // its id was issued by another server, or before the last start
	lost           bool   // its lease has ended, and its process may serve on
	reaped         bool
}

func (r *roster) instances() []fsm.Instance {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.changed:
		r.read = false
	default:
	}
	if r.read {
		return r.list
	}
	var list []fsm.Instance
	r.log.View(func(s *fsm.State) {
		s.Instances("", func(v fsm.Instance) bool {
			if len(v.Connections) > 0 && v.State != fsm.InstanceLeft {
				list = append(list, v)
			}
			return true
		})
	})
	r.read, r.list = true, list
	return list
}

// claims returns the instances that reported connections of a source. If several reported the same one, a living
// instance takes precedence: a process that registered again reports the connections of its lost incarnation.
func (r *roster) claims(source, issuer string, threads map[uint64]bool) map[uint64]claim {
	found := map[uint64]claim{}
	for _, v := range r.instances() {
		for i, reported := range v.Connections {
			if reported.Source != source {
				continue
			}
			c := claim{instance: v.ID, name: v.Name, endedAt: v.EndedAt, lost: v.State == fsm.InstanceLost, reaped: v.EndedAt != 0 && !v.Unreaped}
			for n, id := range reported.IDs {
				c.doom = doom(v, source, id)
				by, since := v.OriginOf(i, n)
				c.reportedAt, c.proved, c.foreign = since, by != "" && by == issuer, by != "" && by != issuer
				if c.foreign && c.doom == "" {
					continue
				}
				if had, twice := found[id]; threads[id] && (!twice || c.beats(had)) {
					found[id] = c
				}
			}
		}
	}
	return found
}

func (c claim) beats(other claim) bool {
	if c.foreign != other.foreign {
		return other.foreign
	}
	if (c.doom == "") != (other.doom == "") {
		return c.doom == ""
	}
	return c.reportedAt > other.reportedAt
}

// doom returns why the transaction on a connection of an instance must be killed, or "".
func doom(v fsm.Instance, source string, id uint64) string {
	hasConnection := func(c fsm.Connections) bool { return c.Source == source && slices.Contains(c.IDs, id) }

	switch {
	case v.State == fsm.InstanceLost || v.State == fsm.InstanceForced:
		return fmt.Sprintf("its instance %s is %s", v.Name, v.State)
	case v.TransactionsOverdue() && slices.ContainsFunc(v.CutOff, hasConnection):
		return fmt.Sprintf("its instance %s drains and is past the deadline of its transactions", v.Name)
	}
	return ""
}

// forget makes the next call read the state again.
func (r *roster) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read = false
}
