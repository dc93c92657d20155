package quiescetest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// Source is the name of the only source. Mappings from PutMapping use it. Its relay only counts its nudges.
const Source = "main"

// relays implements httpapi.Relays.
type relays struct {
	mu     sync.Mutex
	nudges int
}

// Relays implements httpapi.Relays.
func (r *relays) Relays() []api.Relay { return []api.Relay{{Source: Source, State: "running"}} }

// Serves implements httpapi.Relays. Every source has a relay.
func (r *relays) Serves(string) bool { return true }

// Captures implements httpapi.Relays. No binary log is read.
func (r *relays) Captures() []api.Capture { return nil }

// LacksFences implements httpapi.Relays.
func (r *relays) LacksFences(context.Context, string) bool { return false }

// Nudge implements httpapi.Relays.
func (r *relays) Nudge(source string) bool {
	if source != Source {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nudges++
	return true
}

// Nudges returns how often the relay of Source was nudged.
func (c *Cluster) Nudges() int {
	c.relays.mu.Lock()
	defer c.relays.mu.Unlock()
	return c.relays.nudges
}

// Deliver settles the pending event of a row, as if it had been delivered. The parts of the key are as in Enqueue, as
// text.
func (c *Cluster) Deliver(mapping string, key ...string) error {
	pk, err := json.Marshal(key)
	if err != nil {
		return fmt.Errorf("quiescetest: %w", err)
	}
	row := fsm.RowRef{Mapping: mapping, PK: string(pk)}
	var settled fsm.Settlement
	c.node.View(func(s *fsm.State) {
		m, _ := s.Mapping(mapping)
		e, _ := s.Event(row)
		settled = fsm.Settlement{Row: row, Revision: m.Revision, Token: e.Token}
	})
	if settled.Token == 0 {
		return fmt.Errorf("quiescetest: nothing of %s %s is pending", mapping, pk)
	}
	return c.propose(fsm.SettleEvents{Events: []fsm.Settlement{settled}})
}

// Prepared returns the open prepared events, oldest first.
func (c *Cluster) Prepared() []api.PreparedEvents {
	var found api.PreparedList
	if err := c.Call(http.MethodGet, "/v1/outbox/prepared?consistency=stale", nil, &found); err != nil {
		return nil
	}
	return slices.Clone(found.Prepared)
}
