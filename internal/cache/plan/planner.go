package plan

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Planner plans caches on the servers of one node. Its methods may be called from any goroutine.
type Planner struct {
	Log interface {
		View(func(*fsm.State))
		Level() int
	}
	Catalog interface {
		Schema
		Checker
		Keyspace
	}
	TakingOver Checker // for which the claim of another cluster is no obstacle
	Claims     interface{ TakeOver(name string) }
	Tables     interface {
		Way(fsm.Mapping) observe.Way
		Check(ctx context.Context, name string)
	}
	Saw     func(mapping.Spec, []adopt.Template) // is told which keys a plan has found; may be nil
	Ways    map[string][]string                  // of each source, the preferred one first
	Zones   map[string]string                    // the time zone in the address of each source, if it has one
	Targets []string
}

// Schema describes tables. Like the next two interfaces, it is a part of [catalog.Mappings].
type Schema interface {
	TableFor(ctx context.Context, spec mapping.Spec, name mapping.TableName) (api.Table, error)
	ServerZone(ctx context.Context, source string) (string, error)
	Triggers(ctx context.Context, name string, spec mapping.Spec) ([]string, error)
}

// Checker holds a complete specification against the servers.
type Checker interface {
	Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error)
	Check(ctx context.Context, name string, spec []byte) (catalog.Checked, error)
}

// Keyspace looks at the keys that applications have in Redis.
type Keyspace interface {
	Survey(ctx context.Context, asked api.SurveyRequest, allDatabases bool) (api.Survey, error)
	ExamineKeys(ctx context.Context, rule *mapping.Mapping) (all []adopt.Template, whole bool, err error)
	FindOrphans(ctx context.Context, name string, planned *mapping.Mapping) (adopt.Orphans, error)
	SampleRewrites(ctx context.Context, name string, spec []byte, heldType string) ([]catalog.Rewrite, error)
	SimilarKeys(ctx context.Context, rule *mapping.Mapping, template string) string
	ExaminePrefix(ctx context.Context, target, prefix string, within time.Duration) (adopt.Covered, error)
	CacheUnder(prefix, target, except string) string
}

// Plan returns what a request would do. permit returns an error for a source or target that the caller may not use, and
// Plan returns that error before it asks the server anything. Other errors are those of package catalog.
func (p *Planner) Plan(ctx context.Context, name string, asked api.CacheRequest, permit func(server string) error) (api.CachePlan, error) {
	d, err := p.declare(ctx, name, p.stored(name), asked, permit)
	if err == nil {
		c := &checking{Planner: p, draft: d}
		c.warnOfFile(ctx, asked)
		err = c.check(ctx)
	}
	if o, is := errors.AsType[*obstacle](err); is {
		d.plan.Obstacles, err = append(d.plan.Obstacles, api.CacheObstacle(*o)), nil
	}
	if faults, is := errors.AsType[*mapping.InvalidError](err); is {
		for _, f := range faults.Faults {
			d.obstruct(api.ObstacleInvalid, f.Field+": "+f.Reason)
		}
		err = nil
	}
	return d.plan, err
}

// declare takes the first two steps, after which the specification is complete. The draft is never nil.
func (p *Planner) declare(ctx context.Context, name string, record fsm.Mapping, asked api.CacheRequest,
	permit func(server string) error) (*draft, error) {
	d := &draft{name: name, record: record, exclude: asked.Exclude, askedToExclude: slices.Clone(asked.Exclude), ownsPrefix: asked.OwnsPrefix, typed: asked.Typed, adopt: asked.Adopt,
		overwrite: asked.Overwrite, force: asked.Force, takeOver: asked.TakeOver, refill: asked.Refill, noSchedule: asked.NoSchedule,
		noRows: asked.NoRows, schemaOnly: asked.SchemaOnly, literalPrefixes: asked.LiteralPrefixes, invalidateExisting: asked.InvalidateExisting}
	if d.record.Name != "" {
		d.old = new(mapping.SpecOf(d.record.Spec))
	}
	d.plan = api.CachePlan{Name: name, Revision: d.record.Revision, File: asked.File, SchemaOnly: asked.SchemaOnly,
		ConfirmsKeyForm: asked.ConfirmKeyForm}
	d.inheritsFold = len(asked.Spec) == 0

	first := &stating{Planner: p, draft: d, asked: asked, permit: permit}
	if err := first.state(ctx); err != nil {
		return d, err
	}
	first.findOwnCaches(ctx)
	return d, d.complete()
}

func (p *Planner) stored(name string) (m fsm.Mapping) {
	p.Log.View(func(s *fsm.State) { m, _ = s.Mapping(name) })
	return m
}
