package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Tables reads the shards of one mapping as if they were one table. Its methods are those of [mysql.Source].
type Tables struct {
	reader *Reader
	name   string // of the mapping; empty if it is only planned
	layout func() *layout
}

// UnknownError means that it is unknown whether some rows exist. It comes with the other rows that were asked for.
type UnknownError struct {
	Keys  map[string]error // why, by [mapping.EncodeKey]
	first error
}

// Error implements error.
func (e *UnknownError) Error() string { return e.first.Error() }

// Unwrap returns one of the causes.
func (e *UnknownError) Unwrap() error { return e.first }

// ErrLongSearch means that a row is not where it was last seen, and that looking for it in all shards would take long.
var ErrLongSearch = errors.New("the row has to be looked for in all shards")

// ReadRows reads rows by their tuples. If a row is in several shards, it returns one of them. After an [*UnknownError] the rest of
// the result is valid.
func (t *Tables) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	return t.read(ctx, m, tuples, false)
}

// ReadQuickly is [Tables.ReadRows] for a caller with little time. Rows that it does not look for are unknown because of [ErrLongSearch].
func (t *Tables) ReadQuickly(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	return t.read(ctx, m, tuples, true)
}

func (t *Tables) read(ctx context.Context, m *mapping.Mapping, tuples [][]string, quick bool) (map[string]*mapping.Row, error) {
	s, err := t.newSearch(m, tuples)
	if err != nil {
		return nil, err
	}
	s.quick = quick
	if err := s.run(ctx); err != nil {
		return nil, err
	}

	rows := make(map[string]*mapping.Row, len(tuples))
	unknown := &UnknownError{Keys: map[string]error{}}
	for _, w := range s.wanted {
		switch {
		case w.doubt != nil && !s.isAnswered(w):
			unknown.Keys[w.key] = w.doubt
			unknown.first = w.doubt
		case w.row != nil:
			rows[w.key] = w.row
		}
	}
	if len(unknown.Keys) > 0 {
		return rows, unknown
	}
	return rows, nil
}

// Twins returns those of some tuples that have a row in several shards, by [mapping.EncodeKey]. Each has a sentence for
// [mapping.Row].Twin. It ignores shards that do not answer.
func (t *Tables) Twins(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]string, error) {
	twins := map[string]string{}
	if !m.MayHaveTwins() {
		return twins, nil
	}
	for some := range slices.Chunk(tuples, mysql.BatchRowsMax) {
		s, err := t.newSearch(m.KeysOnly(), some)
		if err != nil {
			return nil, err
		}
		s.findsAll = true
		if err := s.run(ctx); err != nil {
			return nil, err
		}
		for _, w := range s.wanted {
			if len(w.foundIn) > 1 {
				twins[w.key] = twinOf(w.foundIn[0], w.foundIn[1])
			}
		}
	}
	return twins, nil
}

func twinOf(a, b *table) string {
	names := []string{a.shown, b.shown}
	slices.Sort(names)
	return fmt.Sprintf("a row with the same key is in both %s and %s", names[0], names[1])
}

// Involved returns the shards whose rows have to be compared after those with some ids have lost rows that nobody can name. It
// returns nil for all. The keys of such rows may have further rows in other shards, which then decide what they hold.
func (t *Tables) Involved(m *mapping.Mapping, ids []string) []string {
	l := t.layout()
	if m.NamesShardInEachKey() {
		return l.withNamesakes(ids)
	}
	hasLeft := func(id string) bool { return l.byHash[hashOf(id)] == nil }
	rowsShareKeys := m.Loose() || !m.KeyIsPrimary()
	if m.NeedsRow() || rowsShareKeys || slices.ContainsFunc(ids, hasLeft) {
		return nil
	}
	return ids // a migration that rebuilds one shard after another must not empty an application's cache each time
}

// withNamesakes adds to some ids those of the tables with the same names on other sources.
func (l *layout) withNamesakes(ids []string) []string {
	all := slices.Clone(ids)
	for _, id := range ids {
		_, name, _ := strings.Cut(id, ":")
		for _, source := range l.sources {
			all = append(all, source+":"+name)
		}
	}
	return all
}

// Respelled returns a tuple with its shard as the application's keys spell it, or nil if that makes no difference.
func (t *Tables) Respelled(m *mapping.Mapping, tuple []string) []string {
	at := m.ShardPart()
	if at < 0 {
		return nil
	}
	for _, x := range t.layout().withLabel(tuple[at]) {
		if x.label != tuple[at] {
			return slices.Replace(slices.Clone(tuple), at, at+1, x.label)
		}
	}
	return nil
}

// ThreadsRunning returns the load of the busiest source that answers.
func (t *Tables) ThreadsRunning(ctx context.Context) (most int, err error) {
	for _, source := range t.layout().sources {
		if t.reader.whySilent(source) != nil {
			continue
		}
		if threads, err := t.reader.Servers[source].ThreadsRunning(ctx); err == nil {
			most = max(most, threads)
		}
	}
	return most, nil
}

// UniqueKeysOf returns the unique keys of the first shard that fits the mapping.
func (t *Tables) UniqueKeysOf(ctx context.Context, m *mapping.Mapping) ([][]string, error) {
	for _, x := range t.layout().tables {
		if source := t.reader.Servers[x.Source]; source != nil && !x.misfit {
			return source.UniqueKeysOf(ctx, m.InShard(NameOf(x.Shard)))
		}
	}
	return nil, nil
}

// Received returns nothing, because the sources of a node are primaries.
func (*Tables) Received(context.Context) (mysql.Received, error) { return nil, nil }

// AwaitApplied returns at once: see [Tables.Received].
func (*Tables) AwaitApplied(context.Context, mysql.Received) error { return nil }
