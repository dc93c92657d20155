package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	targetsJudgedEvery  = time.Minute
	targetsJudgedAgain  = 5 * time.Second // while one does not answer
	targetsJudgedWithin = 5 * time.Second
)

// Findings about a target.
const (
	findingConfirm  = "confirm"  // it cannot confirm writes as the configuration requires
	findingEviction = "eviction" // its maxmemory-policy evicts guards before the values that they protect
	findingKind     = "kind"     // it is a cluster, and is configured as a single server
)

// judgedTarget has the methods of a target that the checks use. [rediscache.Target] implements it.
type judgedTarget interface {
	Identity(ctx context.Context) (rediscache.Identity, error)
	Check(ctx context.Context) error
}

// TargetChecks is a task of the leader. At the beginning of a term and every minute it checks whether the targets have
// the settings that their configuration and mappings need, because a server may be changed or replaced after a mapping
// was accepted. It logs each finding once, and exports it as a metric while it lasts.
type TargetChecks struct {
	targets map[string]judgedTarget
	view    func(func(*fsm.State))
	log     *slog.Logger

	mu    sync.Mutex
	found map[string]map[string]string // target → finding → reason
}

// NewTargetChecks returns the checks of the targets.
func NewTargetChecks(servers Servers, log leader.Log, logger *slog.Logger) *TargetChecks {
	c := &TargetChecks{targets: map[string]judgedTarget{}, view: log.View, log: logger, found: map[string]map[string]string{}}
	for name, t := range servers.Targets {
		c.targets[name] = t
	}
	return c
}

// Name implements replica.Task.
func (c *TargetChecks) Name() string { return "target checks" }

// Run implements replica.Task. It forgets its findings at the end of the term, because the next leader checks by
// itself.
func (c *TargetChecks) Run(ctx context.Context) error {
	defer c.forget()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			timer.Reset(c.round(ctx))
		}
	}
}

// round checks every target, and returns the time until the next round.
func (c *TargetChecks) round(ctx context.Context) time.Duration {
	wait := targetsJudgedEvery
	for _, name := range slices.Sorted(maps.Keys(c.targets)) {
		found, err := c.judge(ctx, name)
		if err != nil {
			wait = targetsJudgedAgain // deliveries report that the target does not answer
			continue
		}
		c.note(name, found)
	}
	return wait
}

func (c *TargetChecks) judge(ctx context.Context, name string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, targetsJudgedWithin)
	defer cancel()
	target := c.targets[name]
	id, err := target.Identity(ctx)
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	switch err := target.Check(ctx); {
	case errors.Is(err, rediscache.ErrKind):
		found[findingKind] = err.Error()
	case errors.Is(err, rediscache.ErrConfig):
		found[findingConfirm] = err.Error() // the text names a server, so it is only logged
	case err != nil:
		return nil, err
	}
	for _, spec := range c.specs(name) {
		for _, f := range evictionFindings(spec, id.MaxMemoryPolicy, nil) {
			if f.Level == mysql.LevelError || found[findingEviction] == "" {
				found[findingEviction] = f.Reason
			}
		}
	}
	return found, nil
}

// specs returns the specifications of the target's mappings. It skips those that this version cannot read.
func (c *TargetChecks) specs(target string) (out []mapping.Spec) {
	c.view(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			var spec mapping.Spec
			if m.Target == target && json.Unmarshal(m.Spec, &spec) == nil {
				out = append(out, spec)
			}
			return true
		})
	})
	return out
}

// note stores the findings, and logs those that are new or over.
func (c *TargetChecks) note(name string, found map[string]string) {
	c.mu.Lock()
	before := c.found[name]
	c.found[name] = found
	c.mu.Unlock()
	for _, finding := range []string{findingConfirm, findingEviction, findingKind} {
		switch was, is := before[finding], found[finding]; {
		case is != "" && is != was:
			c.log.Warn("the settings of a Redis target do not suit its caches", "target", name, "finding", finding, "reason", is)
		case is == "" && was != "":
			c.log.Info("a target has what its caches need again", "target", name, "finding", finding)
		}
	}
}

func (c *TargetChecks) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.found)
}

// Findings returns the names of the present findings, by target.
func (c *TargetChecks) Findings() map[string][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string][]string{}
	for target, found := range c.found {
		all[target] = slices.Sorted(maps.Keys(found))
	}
	return all
}
