package plan

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// PreviewAdoption returns the mapping that a new adopted cache would get, for a survey without a node. It takes only the steps of
// [Planner.Plan] that accounts for reading can take. The plan has their notes and obstacles.
func (p *Planner) PreviewAdoption(ctx context.Context, name string, asked api.CacheRequest) (*mapping.Mapping, api.CachePlan, error) {
	// Only a cluster knows whether an excluded column was dropped or is misspelled, and a survey publishes nothing either way.
	record := fsm.Mapping{Excluded: &fsm.Exclusions{Columns: asked.Exclude, Absent: asked.Exclude}}
	d, err := p.declare(ctx, name, record, asked, func(string) error { return nil })
	if err != nil {
		return nil, d.plan, err
	}
	if len(d.unmatched) > 0 {
		d.note("warning", "apply accepts %s under exclude only if the cache has excluded that before", text.List(d.unmatched))
	}

	c := &checking{Planner: p, draft: d}
	for _, step := range []func(context.Context) error{c.refuseSourceCode, c.examinePrefixes, c.examineTemplates} {
		if err := step(ctx); err != nil {
			return nil, d.plan, err
		}
	}
	if wildcards := d.spec.Wildcards(); len(wildcards) > 0 {
		return nil, d.plan, &mapping.InvalidError{Faults: wildcards}
	}

	rule, err := d.adoptedMapping()
	return rule, d.plan, err
}

// IsInvalid reports whether an error of [Planner.PreviewAdoption] is a mistake in the request.
func IsInvalid(err error) bool {
	_, isObstacle := errors.AsType[*obstacle](err)
	_, isFault := errors.AsType[*mapping.InvalidError](err)
	return isObstacle || isFault
}
