package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// A search beyond one of these limits takes seconds, because the server has to open tables that its caches cannot all hold.
	quickLookupsMax = 50_000 // keys times shards
	quickTablesMax  = 512

	// These limit one statement.
	statementTablesMax  = 64
	statementLookupsMax = 8_000
)

// search is one call of ReadRows or Twins.
type search struct {
	*Tables
	mapping  *mapping.Mapping
	shards   *layout
	wanted   []*wanted
	findsAll bool // it goes on after a row was found
	quick    bool // it leaves rows in doubt rather than take long

	mu sync.Mutex // guards the results in wanted
}

// wanted is a row that is looked for.
type wanted struct {
	key      string   // of its tuple
	label    string   // of its shard, as its tuple spells it; empty if that has none
	place    string   // see placeKey
	inShard  []string // its tuple without the shard
	shardKey string   // of that
	among    []*table // the shards that may have it
	likely   *table   // the one that is asked first, or nil

	row     *mapping.Row
	foundIn []*table
	doubt   error // why it may exist although it was not found
}

// question asks one shard for some rows.
type question struct {
	table  *table
	wanted []*wanted
}

func (t *Tables) newSearch(m *mapping.Mapping, tuples [][]string) (*search, error) {
	if len(tuples) > mysql.BatchRowsMax {
		return nil, fmt.Errorf("%w: %d keys, at most %d", mysql.ErrBatchTooLarge, len(tuples), mysql.BatchRowsMax)
	}
	s := &search{Tables: t, mapping: m, shards: t.layout()}
	for _, tuple := range tuples {
		if err := m.CheckTuple(tuple); err != nil {
			return nil, err
		}
		s.wanted = append(s.wanted, s.want(tuple))
	}
	return s, nil
}

func (s *search) want(tuple []string) *wanted {
	key := mapping.EncodeKey(tuple)
	w := &wanted{key: key, inShard: tuple, shardKey: key, among: s.shards.tables, doubt: s.shards.unlisted}
	label := mapping.NoValue
	if at := s.mapping.ShardPart(); at >= 0 {
		label = tuple[at]
		w.inShard = slices.Delete(slices.Clone(tuple), at, at+1)
		w.shardKey = mapping.EncodeKey(w.inShard)
	}

	if label != mapping.NoValue {
		w.among = s.shards.withLabel(label)
		w.label = label
	}
	if label != mapping.NoValue && len(w.among) > 0 {
		w.doubt = nil // the sources that are not listed need not be waited for
	}

	if len(w.among) == 1 {
		w.likely = w.among[0]
		return w
	}

	w.place = placeKey(s.mapping, tuple)
	last := s.shards.byHash[s.reader.places.get(s.name, w.place)]
	if last != nil && (label == mapping.NoValue || slices.Contains(w.among, last)) {
		w.likely = last
	}
	return w
}

// run asks the likely shards, and then the others for the rows that are still open.
func (s *search) run(ctx context.Context) error {
	first := map[*table][]*wanted{}
	for _, w := range s.wanted {
		if w.likely != nil {
			first[w.likely] = append(first[w.likely], w)
		}
	}
	if err := s.ask(ctx, first); err != nil {
		return err
	}

	open := slices.DeleteFunc(slices.Clone(s.wanted), s.isAnswered)
	open = slices.DeleteFunc(open, func(w *wanted) bool { return len(w.among) == 0 || (len(w.among) == 1 && w.likely != nil) })
	if s.quick && takesLong(open) {
		for _, w := range open {
			w.doubt = cmp.Or(w.doubt, ErrLongSearch) // a shard that cannot answer would make the search useless
		}
		return nil
	}

	others := map[*table][]*wanted{}
	for _, w := range open {
		for _, t := range w.among {
			if t != w.likely {
				others[t] = append(others[t], w)
			}
		}
	}
	return s.ask(ctx, others)
}

func takesLong(open []*wanted) bool {
	lookups, tables := 0, 0
	for _, w := range open {
		lookups += len(w.among)
		tables = max(tables, len(w.among))
	}
	return lookups > quickLookupsMax || tables > quickTablesMax
}

// isAnswered reports whether no further shard has to be asked for a row.
func (s *search) isAnswered(w *wanted) bool {
	return !s.findsAll && w.row != nil && !w.row.Excluded
}

// ask asks all sources at the same time.
func (s *search) ask(ctx context.Context, asked map[*table][]*wanted) error {
	bySource := map[string][]question{}
	for t, rows := range asked {
		bySource[t.Source] = append(bySource[t.Source], question{t, rows})
	}
	var running sync.WaitGroup
	failures := make(chan error, len(bySource))
	for source, questions := range bySource {
		running.Go(func() { failures <- s.askSource(ctx, source, questions) })
	}
	running.Wait()
	close(failures)
	var first error
	for err := range failures {
		first = cmp.Or(first, err)
	}
	return first
}

// askSource returns an error only if it ends the whole search. If one of several sources fails, its rows are in doubt.
func (s *search) askSource(ctx context.Context, source string, questions []question) error {
	slices.SortFunc(questions, func(a, b question) int {
		return cmp.Or(cmp.Compare(a.table.Shape, b.table.Shape), cmp.Compare(a.table.id, b.table.id))
	})

	hasOthers := len(s.shards.sources) > 1
	var err error
	if hasOthers || s.reader.Servers[source] == nil {
		err = s.reader.whySilent(source)
	}

	for len(questions) > 0 && err == nil {
		n := statementSize(questions)
		err = s.askTogether(ctx, source, questions[:n])
		if err == nil {
			questions = questions[n:]
		} else if !errors.Is(err, mysql.ErrBatchTooLarge) && !errors.Is(err, context.Canceled) {
			s.reader.failed.Store(source, failure{at: time.Now(), err: err})
		}
	}

	if !hasOthers || errors.Is(err, mysql.ErrBatchTooLarge) {
		return err
	}
	for _, q := range questions {
		s.take(q, &mysql.TableRead{Err: err})
	}
	return nil
}

// statementSize returns how many of the first questions fit into one statement.
func statementSize(questions []question) (n int) {
	lookups := 0
	for _, q := range questions[:min(len(questions), statementTablesMax)] {
		lookups += len(q.wanted)
		if n > 0 && (lookups > statementLookupsMax || q.table.Shape != questions[0].table.Shape) {
			break
		}
		n++
	}
	return n
}

func (s *search) askTogether(ctx context.Context, source string, questions []question) error {
	rule := s.mapping
	if questions[0].table.misfit { // such a shard can often still say that it does not have a row
		rule = rule.KeysOnly()
	}

	var asked []question
	var reads []*mysql.TableRead
	s.mu.Lock()
	for _, q := range questions {
		q.wanted = slices.DeleteFunc(slices.Clone(q.wanted), s.isAnswered) // after a failure, the caller needs all of them
		if len(q.wanted) == 0 {
			continue
		}
		read := &mysql.TableRead{Mapping: rule.InShard(NameOf(q.table.Shard))}
		for _, w := range q.wanted {
			read.Tuples = append(read.Tuples, w.inShard)
		}
		asked = append(asked, q)
		reads = append(reads, read)
	}
	s.mu.Unlock()

	if err := s.reader.Servers[source].ReadTables(ctx, reads); err != nil {
		return err
	}
	for i, q := range asked {
		s.take(q, reads[i])
	}
	return nil
}

// take notes the answer of a shard.
func (s *search) take(q question, answer *mysql.TableRead) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacksValues := q.table.misfit && len(s.mapping.Columns()) > 0
	for _, w := range q.wanted {
		row := answer.Found[w.shardKey]
		switch {
		case q.table.misfit && w.doesWithout(q.table, answer.Err):
		case answer.Err != nil:
			w.doubt = q.table.failed(answer.Err)
		case row == nil:
		case lacksValues:
			w.doubt = q.table.failed(ErrMisfit)
		default:
			s.found(w, q.table, *row)
		}
	}
}

// doesWithout reports whether a row need not wait for a shard that does not fit: because it was last seen in another one, or
// because that table lacks the columns of the key. At worst the key is removed, and comes back when the table fits again.
func (w *wanted) doesWithout(misfit *table, failure error) bool {
	if w.likely == misfit {
		return false
	}
	seenElsewhere := w.likely != nil && !w.likely.misfit
	return seenElsewhere || errors.Is(failure, mysql.ErrTableChanged)
}

// found notes a row. One that the mapping's conditions exclude gives way to one in another shard, because a move may leave it behind.
func (s *search) found(w *wanted, t *table, row mapping.Row) {
	if !row.Excluded {
		w.foundIn = append(w.foundIn, t)
	}
	if w.row == nil || w.row.Excluded {
		spelled := *t
		spelled.label = cmp.Or(w.label, t.label)
		w.row = new(spelled.complete(s.mapping, row))
	}
	if t != w.likely && !row.Excluded && !s.findsAll && !t.misfit {
		s.reader.places.swap(s.name, w.place, t.hash)
	}
}
