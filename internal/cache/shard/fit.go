package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// triedPerShapeMax limits the shards that are tried until one still has the shape with which it was listed.
const triedPerShapeMax = 3

// Fit is the result of comparing the shards of a mapping with its columns.
type Fit struct {
	mapping.Followed // Changed is never set, because the shards that fit go on
	Misfits          []fsm.Misfit
	Renamed          string // see [mapping.Spec.RenamedColumn]

	Uniform []mapping.Column // the columns of the shards, if all are InnoDB tables of one shape
}

// ByShape groups shards by their shapes, the most frequent one first. It leaves out those that cannot be seen.
func ByShape(shards []fsm.Shard) (groups [][]fsm.Shard) {
	places := map[string]int{}
	for _, x := range shards {
		if x.Shape == "" {
			continue
		}
		if _, known := places[x.Shape]; !known {
			places[x.Shape] = len(groups)
			groups = append(groups, nil)
		}
		groups[places[x.Shape]] = append(groups[places[x.Shape]], x)
	}
	slices.SortStableFunc(groups, func(a, b []fsm.Shard) int { return len(b) - len(a) })
	return groups
}

// Judge compares the shards with the columns that their mapping knows. It describes one table of each shape. If none answers, or
// all have just changed, that shape keeps its verdict among before.
//
// While a migration moves through the shards, the mapping takes the widest columns with which all fitting shards can be read.
func (s Servers) Judge(ctx context.Context, spec mapping.Spec, was []mapping.Column, shards []fsm.Shard, before []fsm.Misfit, shapes *Shapes) Fit {
	fit := Fit{Columns: was}
	var fitting [][]mapping.Column
	groups := ByShape(shards)
	for _, alike := range groups {
		shape := alike[0].Shape
		columns, known := shapes.columns(shapeOf{spec.Source, spec.TableName(), shape}, func() ([]mapping.Column, bool) { return s.columnsOf(ctx, alike) })
		why := ""
		switch engine, _, _ := strings.Cut(shape, shapeSeparator); {
		case !strings.EqualFold(engine, "InnoDB"):
			why = "it is not a plain table of the engine InnoDB, but " + engine
		case !known:
			why = fsm.Mapping{Misfits: before}.WhyMisfit(alike[0])
		default:
			if followed := spec.Follow(was, columns); followed.Changed != "" {
				why = observe.TableChange(followed).Stored()
			}
			if len(groups) == 1 {
				fit.Uniform = columns
			}
		}

		if why != "" && len(fit.Misfits) < fsm.MisfitsMax {
			fit.Misfits = append(fit.Misfits, fsm.Misfit{Shape: shape, Why: text.Clip(why, fsm.ErrorBytesMax)})
		}
		if known && why == "" {
			fitting = append(fitting, columns)
		} else if known {
			fit.Renamed = cmp.Or(fit.Renamed, spec.RenamedColumn(was, columns))
		}
	}
	slices.SortFunc(fit.Misfits, func(a, b fsm.Misfit) int { return cmp.Compare(a.Shape, b.Shape) })

	if len(groups) == 1 && len(fitting) == 1 {
		fit.Followed = spec.Follow(was, fitting[0])
	} else {
		fit.Columns = widest(spec, was, fitting)
	}
	return fit
}

// widest returns the columns of a shape that can hold the values of all others, or else those that the mapping has.
func widest(spec mapping.Spec, known []mapping.Column, shapes [][]mapping.Column) []mapping.Column {
	for _, columns := range shapes {
		next := spec.Follow(known, columns)
		isWider := next.Changed == "" && next.Need == "" && spec.Follow(next.Columns, known).Need != ""
		cannotRead := func(other []mapping.Column) bool { return spec.Follow(next.Columns, other).Changed != "" }
		if isWider && !slices.ContainsFunc(shapes, cannotRead) {
			known = next.Columns
		}
	}
	for _, columns := range shapes {
		known = spec.Covering(known, columns)
	}
	return known
}

// columnsOf returns the columns that some shards had when they were listed.
func (s Servers) columnsOf(ctx context.Context, alike []fsm.Shard) (columns []mapping.Column, known bool) {
	for i := range min(len(alike), triedPerShapeMax) {
		x := alike[len(alike)-1-i*len(alike)/triedPerShapeMax] // a migration reaches the last ones last
		columns, err := s.columnsIfUnchanged(ctx, x)
		if err == nil {
			return columns, true
		}
	}
	return nil, false
}

func (s Servers) columnsIfUnchanged(ctx context.Context, x fsm.Shard) ([]mapping.Column, error) {
	source := s[x.Source]
	if source == nil {
		return nil, errNoSource(x.Source)
	}
	columns, err := source.In(x.Database).Columns(ctx, x.Table)
	if err != nil {
		return nil, err
	}
	now, err := s.Describe(ctx, x.Source, []mapping.TableName{NameOf(x)})
	if err == nil && (len(now) == 0 || now[0].Shape != x.Shape) {
		err = errors.New("the table has changed")
	}
	return columns, err
}

func errNoSource(name string) error {
	return fmt.Errorf("%w: this node's configuration names no source %s", mysql.ErrUnreachable, name)
}
