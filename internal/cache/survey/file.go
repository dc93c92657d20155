package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file turns the entries of a file into the caches that a node would make of them, with the node's own planner.

// ErrFile means that a file has a mistake, or nothing that a survey can check.
var ErrFile = errors.New("the file cannot be checked")

// planFile plans the adopted caches of the file, and returns notes on them and on the other entries.
func (c *check) planFile(ctx context.Context) (notes []string, err error) {
	var servers string
	for _, entry := range c.File {
		spec := mapping.SpecOf(entry.Request.Spec)
		if spec.Mode != mapping.Invalidate {
			notes = append(notes, "The cache "+entry.Name+" was not checked, because Quiesce writes it; quiesce diff checks it with a node.")
			continue
		}

		source, target := cmp.Or(spec.Source, "main"), cmp.Or(spec.Target, "cache")
		servers = cmp.Or(servers, source+" and "+target)
		if servers != source+" and "+target || len(spec.Sources) > 0 {
			notes = append(notes, "The cache "+entry.Name+" was not checked, because --mysql and --redis stand for "+servers+" alone.")
			continue
		}

		c.Progress("planning the cache " + entry.Name)
		warnings, err := c.planEntry(ctx, entry, source, target)
		if plan.IsInvalid(err) {
			return nil, fmt.Errorf("%w: %s: %w", ErrFile, entry.Place, err)
		}
		if err != nil {
			return nil, err
		}
		notes = append(notes, warnings...)
	}

	if len(c.caches) == 0 {
		return nil, fmt.Errorf("%w: it adopts no keys of a single source; uncomment or add an entry with adopt or prefixes", ErrFile)
	}
	return notes, nil
}

func (c *check) planEntry(ctx context.Context, entry appfile.Cache, source, target string) (warnings []string, err error) {
	log := solo.New("survey") // a cluster that has no cache yet
	sources := map[string]*mysql.Source{source: c.Source}
	reader := &shard.Reader{Servers: sources, Log: log}
	servers := catalog.Servers{Sources: sources, Targets: map[string]rediscache.Target{target: c.Target}, Shards: reader}
	planner := plan.Planner{Log: log, Catalog: catalog.NewMappings(servers, log, &mapping.Cache{}, nil),
		Ways: map[string][]string{source: {mapping.WayBinlog}}, Targets: []string{target}, Zones: map[string]string{source: c.Source.Zone()}}

	rule, planned, err := planner.PreviewAdoption(ctx, entry.Name, entry.Request)
	if err != nil {
		return nil, err
	}
	finder, err := adopt.NewOrphanFinder(ctx, reader, c.Target, rule)
	if err != nil {
		return nil, err
	}

	declared := &adopt.Declared{Cache: adopt.Cache{Name: entry.Name, Rule: rule}, Reader: reader,
		Excluded: slices.Concat(planned.Excluded, rule.Spec().IgnoreChanges), InvalidatesExisting: entry.Request.InvalidateExisting}
	for _, other := range c.caches {
		finder.Others = append(finder.Others, other.Cache)
		other.finder.Others = append(other.finder.Others, declared.Cache)
	}
	c.caches = append(c.caches, &declaredCache{Declared: declared, finder: finder, byPrefix: map[string]uint64{}})
	return warningsOf(planned), nil
}

func warningsOf(planned api.CachePlan) (warnings []string) {
	for _, obstacle := range planned.Obstacles {
		warnings = append(warnings, "A node would refuse the cache "+planned.Name+": "+obstacle.Text+".")
	}
	for _, note := range planned.Notes {
		if note.Topic == "warning" {
			warnings = append(warnings, "A warning for the cache "+planned.Name+": "+cmp.Or(note.Fact, note.Text)+".")
		}
	}
	return warnings
}
