package catalog

import (
	"context"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// Way is how the changes of a mapping's table reach the cluster, as of the last check.
type Way struct {
	Name    string    // such as api.WayTrigger
	Checked time.Time // when the last check began that got all its answers and logged their consequences; zero if none did in this term
	Fault   string    // why changes are missed
	Doubt   string    // why a fault would go unnoticed
	Next    string    // the command that mends it
}

// Way returns a mapping's way. It may be called within Log.View.
func (c *TableChecks) Way(m fsm.Mapping) Way {
	c.mu.Lock()
	defer c.mu.Unlock()
	way := Way{Name: api.WayOutbox, Checked: c.checked[m.Name]}
	if wrong, has := c.triggers[m.Name]; has {
		way.Name = api.WayTrigger
		way.Fault, way.Next, _ = strings.Cut(wrong, "; create them again: ")
	} else if c.outboxes[m.Source] == nil {
		way.Name = api.WayDirect
	}
	return way
}

// Check compares a mapping with its table and triggers now.
func (c *TableChecks) Check(ctx context.Context, name string) {
	began, record := time.Now(), c.record(name)
	if record.Name == "" {
		return
	}
	c.follow(ctx, record)
	c.checkTriggers(ctx, record)
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() == nil && began.After(c.checked[name]) {
		c.checked[name] = began
	}
}
