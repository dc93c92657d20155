package catalog

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// rewritesMax is how many rows are tried. One is not enough, because its key may be absent, and a column may be NULL.
const rewritesMax = 50

// Rewrite is what the key of one row holds now, and what a specification would write there. Nothing in it is masked.
type Rewrite struct {
	Key    string
	Before mapping.Actual
	After  mapping.Write
}

// SampleRewrites returns the rewrites of some rows, or none if the table has no row to cache. heldType is the Redis type that
// the keys have now.
func (m Mappings) SampleRewrites(ctx context.Context, name string, raw []byte, heldType string) ([]Rewrite, error) {
	rule, err := m.plannedRule(ctx, name, raw)
	if err != nil {
		return nil, err
	}
	source, err := m.plannedRows(ctx, rule)
	if err != nil {
		return nil, edgeError(err)
	}
	first, err := source.ReadPart(ctx, rule, mysql.Part{}, nil, rewritesMax)
	if err != nil {
		return nil, edgeError(err)
	}

	target := m.servers.Targets[rule.Spec().Target]
	sample, err := rewritesOf(ctx, rule, target, first.Rows, heldType)
	hasKey := func(r Rewrite) bool { return r.Before.Type == heldType }
	if err != nil || len(first.Rows) == 0 || slices.ContainsFunc(sample, hasKey) {
		return sample, err
	}

	// If keys expire or readers fill them, only a few rows may have one. Without the right to scan, the first rows must do.
	scanned, _ := m.scanSome(ctx, keySearch{rule: rule})
	var tuples [][]string
	for _, key := range scanned.keys[:min(len(scanned.keys), rewritesMax)] {
		tuple, _ := rule.Parse(key) // the scan returns only keys that fit
		tuples = append(tuples, tuple)
	}
	if len(tuples) == 0 {
		return sample, nil
	}

	found, err := source.ReadRows(ctx, rule, tuples)
	if err != nil {
		return nil, edgeError(err)
	}
	var cached []mapping.Row
	for _, tuple := range tuples {
		if row := found[mapping.EncodeKey(tuple)]; row != nil {
			cached = append(cached, *row)
		}
	}
	further, err := rewritesOf(ctx, rule, target, cached, heldType)
	return append(sample, further...), err
}

// plannedRule compiles a specification for the columns that its tables have now.
func (m Mappings) plannedRule(ctx context.Context, name string, raw []byte) (*mapping.Mapping, error) {
	spec, err := m.readSpec(ctx, name, raw)
	if err != nil {
		return nil, err
	}
	found, err := m.inspectSource(ctx, name, spec)
	if err == nil {
		err = found.Fault()
	}
	if err != nil {
		return nil, edgeError(err)
	}
	return found.Mapping, nil
}

func rewritesOf(ctx context.Context, rule *mapping.Mapping, target rediscache.Target, rows []mapping.Row, heldType string) ([]Rewrite, error) {
	var sample []Rewrite
	var requests []rediscache.KeyRequest
	for i, row := range rows {
		if row.Key == nil || row.Excluded {
			continue
		}
		write, err := rule.Render(row.Key, &rows[i], 0)
		if err != nil {
			continue // the backfill reports a row that cannot be rendered
		}
		sample = append(sample, Rewrite{Key: write.Key, After: write})
		requests = append(requests, rediscache.KeyRequest{Key: write.Key, Type: heldType})
	}
	if len(sample) == 0 {
		return nil, nil
	}

	held, err := target.Read(ctx, requests)
	if err != nil {
		return nil, unreachable{ErrTargetUnreachable, err}
	}
	for i := range sample {
		sample[i].Before = held[i]
	}
	return sample, nil
}
