package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// A source that has failed is not asked again until it has answered somebody else, or this time has passed.
	silentForMax = 30 * time.Second

	// A plan lists the shards several times. A list that took long is kept for this many times as long.
	listKeptFactor = 5
)

// Rows reads the rows of a mapping. [mysql.Source] and [Tables] implement it.
type Rows interface {
	ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error)
	ReadPart(ctx context.Context, m *mapping.Mapping, part mysql.Part, after []string, limit int) (mysql.Chunk, error)
	EstimateRows(ctx context.Context, m *mapping.Mapping, part mysql.Part) (uint64, error)
}

// ReadRow reads one row. It returns nil if the row certainly does not exist.
func ReadRow(ctx context.Context, from Rows, m *mapping.Mapping, tuple []string) (*mapping.Row, error) {
	found, err := from.ReadRows(ctx, m, [][]string{tuple})
	return found[mapping.EncodeKey(tuple)], err
}

// Reader reads the rows of all mappings of a node. Set its fields before the first use.
type Reader struct {
	Servers Servers
	Log     interface{ View(func(*fsm.State)) }
	// Answered returns when a source has last answered as a primary. It may be nil.
	Answered func(source string) time.Time

	places  places
	layouts sync.Map // mapping -> *layout
	failed  sync.Map // source -> failure

	mu     sync.Mutex
	listed listing
}

// failure is the last one of a source as a whole.
type failure struct {
	at  time.Time
	err error
}

// listing is the last result of [Reader.List].
type listing struct {
	pattern string
	shards  []fsm.Shard
	until   time.Time
}

// Of returns the rows of a mapping, or nil if this node lacks its source.
func (r *Reader) Of(m fsm.Mapping) Rows {
	switch {
	case m.Sharded():
		return r.Tables(m.Name)
	case r.Servers[m.Source] == nil:
		return nil
	}
	return r.Servers[m.Source]
}

// Tables returns the shards that the state lists for a mapping at the time of each read. Do not read within Log.View.
func (r *Reader) Tables(name string) *Tables {
	return &Tables{reader: r, name: name, layout: func() *layout { return r.layoutOf(name) }}
}

func (r *Reader) layoutOf(name string) (l *layout) {
	r.Log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		known, _ := r.layouts.Load(name)
		l, _ = known.(*layout)
		if l != nil && l.revision == m.Revision && l.index == m.ShardsIndex {
			return
		}
		l = newLayout(m, mapping.SpecOf(m.Spec), s.Shards(name))
		r.layouts.Store(name, l)
		r.layouts.Range(func(other, _ any) bool {
			if _, exists := s.Mapping(other.(string)); !exists {
				r.layouts.Delete(other)
			}
			return true
		})
	})
	return l
}

// ErrTooMany means that more tables match a pattern than a mapping can have.
var ErrTooMany = errors.New("too many shards")

// List returns the shards that all sources of a specification have now, in the order of their ids. It returns [ErrTooMany] before
// it describes that many.
func (r *Reader) List(ctx context.Context, spec mapping.Spec) (all []fsm.Shard, err error) {
	pattern := fmt.Sprintf("%q %q %q", spec.AllSources(), spec.TableName(), spec.SkipTables)
	r.mu.Lock()
	last := r.listed
	r.mu.Unlock()
	if last.pattern == pattern && time.Now().Before(last.until) {
		return last.shards, nil
	}

	began := time.Now()
	for _, source := range spec.AllSources() {
		if r.Servers[source] == nil {
			return nil, errNoSource(source)
		}
		names, err := r.Servers.names(ctx, spec, source)
		if err != nil {
			return nil, err
		}
		if len(all)+len(names) > fsm.ShardsMax {
			return nil, ErrTooMany
		}

		shards, err := r.Servers.Describe(ctx, source, names)
		if err != nil {
			return nil, err
		}
		all = append(all, shards...)
	}
	slices.SortFunc(all, func(a, b fsm.Shard) int { return strings.Compare(a.ID(), b.ID()) })

	if took := time.Since(began); took > 100*time.Millisecond {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.listed = listing{pattern: pattern, shards: all, until: time.Now().Add(listKeptFactor * took)}
	}
	return all, nil
}

// Planned returns the rows of a mapping that need not be declared yet.
func (r *Reader) Planned(ctx context.Context, m *mapping.Mapping) (Rows, error) {
	spec := m.Spec()
	if !spec.Sharded {
		return r.Servers[spec.Source], nil
	}
	shards, err := r.List(ctx, spec)
	if err != nil {
		return nil, err
	}
	sources := spec.AllSources()
	record := fsm.Mapping{Sources: sources, SourcesCaptured: sources, Misfits: r.Servers.Judge(ctx, spec, m.TableColumns(), shards, nil, &Shapes{}).Misfits}
	l := newLayout(record, spec, shards)
	return &Tables{reader: r, layout: func() *layout { return l }}, nil
}

// Saw notes that the binary log has a change of a row in a shard. key is the row's [mapping.EncodeKey].
func (r *Reader) Saw(name, key, shardID string) { r.places.swap(name, key, hashOf(shardID)) }

// whySilent returns the last failure of a source, unless it has answered since.
func (r *Reader) whySilent(source string) error {
	if r.Servers[source] == nil {
		return errNoSource(source)
	}
	known, _ := r.failed.Load(source)
	last, hasFailed := known.(failure)
	if !hasFailed || r.Answered == nil || r.Answered(source).After(last.at) || time.Since(last.at) > silentForMax {
		return nil
	}
	return last.err
}
