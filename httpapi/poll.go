package httpapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Polled is the query of all reads that can wait for changes.
type Polled struct {
	Consistent
	Index  uint64 `query:"index" maximum:"9007199254740991" doc:"Long poll: respond after a change of what is asked for"`
	WaitMs uint64 `query:"wait_ms" maximum:"60000" default:"55000" doc:"With an index: the longest wait"`
}

// source is a table whose changes affect a read.
type source struct {
	table string
	key   string // key of the only relevant row; empty: any row
	// shownAs returns the key under which the read shows a row, and whether it can show the row. Nil means the row's
	// own key.
	shownAs func(v view, key string) (string, bool)
}

// sourcesOf returns the sources for a read of a table or of one row.
func sourcesOf(table, key string) []source {
	own := source{table: table, key: key}
	if table != "services" {
		return []source{own}
	}
	// The answer for a service has the number of its available instances.
	return []source{own, {table: "instances", shownAs: func(v view, id string) (string, bool) {
		x, ok := v.Instance(id)
		return x.Service, ok && (key == "" || key == x.Service)
	}}}
}

// reading is a read that can wait for changes.
type reading struct {
	from     []source
	concerns func(v view, key string) bool // reports whether a changed row passes the read's filters; nil: there are none
	// show creates the answer and returns the keys of the rows in it, or nil if there is nothing to wait for.
	show func(v view) []string

	index uint64   // of the last check; at first the caller's
	shown []string // at the last check; nil before the first one
}

// poll returns when the read has something newer than the index of the query, when wait_ms has passed, or when this
// node no longer leads and so may hear of no more changes. The last call of show has created the answer.
//
// The state at the end includes everything that it had after fresh, so the answer is linearizable even if this node
// loses the leadership meanwhile.
func (s *Server) poll(ctx context.Context, q *Polled, r reading) error {
	if q.Index == 0 {
		s.view(func(v view) { r.show(v) })
		return nil
	}
	w := s.watch(r.from)
	defer w.close()
	patience := time.NewTimer(time.Duration(q.WaitMs) * time.Millisecond)
	defer patience.Stop()
	var lost <-chan struct{} // never closed if the client accepts a stale state
	if q.Consistency != api.Stale {
		var leave func()
		lost, leave = s.leading.await()
		defer leave()
	}
	r.index = q.Index
	for {
		var news bool
		var revision uint64
		s.view(func(v view) {
			if revision = v.Revision(); q.Index <= revision {
				news = r.look(v)
			}
		})
		ahead := q.Index > revision
		switch {
		case ahead && q.Consistency != api.Stale:
			// Only after a restore can a client have an index that is too high.
			return indexAhead(q.Index, revision)
		case news:
			return nil
		}
		if s.wait(ctx, w, patience.C, lost) == woken {
			continue
		}
		if ahead {
			return indexAhead(q.Index, revision) // a follower that is behind would have caught up, unless the wait was short
		}
		s.view(func(v view) { r.show(v) }) // ages and remaining times have changed
		return nil
	}
}

func indexAhead(asked, revision uint64) *refusal {
	p := problem(api.CodeIndexAhead, fmt.Sprintf(
		"index %d is ahead of %d, the latest here: a backup was restored, or this node lags; read again without an index", asked, revision))
	p.Index = revision
	return p
}

// look reports whether the read has something that it did not have at the last check.
func (r *reading) look(v view) bool {
	changed, all := r.changed(v)
	first, before := r.shown == nil, r.shown
	r.index = v.Revision()
	if !first && all && len(changed) == 0 {
		return false
	}
	r.shown = r.show(v)
	switch {
	case r.shown == nil, !all:
		return true
	case first: // it is unknown what the caller saw at its index: any changed row may have been part of it
		return len(changed) > 0
	}
	return !slices.Equal(before, r.shown) ||
		slices.ContainsFunc(changed, func(key string) bool { return slices.Contains(r.shown, key) })
}

// changed returns the keys of the rows that have changed since the last check, and whether the state remembers all of
// them.
func (r *reading) changed(v view) (keys []string, all bool) {
	for _, src := range r.from {
		all = v.ChangedAfter(src.table, r.index, func(key string, _ uint64) bool {
			can := src.key == "" || src.key == key
			if can && src.shownAs != nil {
				key, can = src.shownAs(v, key)
			}
			if can && (r.concerns == nil || r.concerns(v, key)) {
				keys = append(keys, key)
			}
			return true
		})
		if !all {
			return nil, false
		}
	}
	return keys, true
}

// watches has one watch for each source.
type watches struct {
	stops []func()
	wake  [tablesMax]<-chan struct{}
}

// tablesMax is the largest number of tables that one request watches.
const tablesMax = 4

// watch opens a watch for each source. The caller must call close.
func (s *Server) watch(from []source) watches {
	var w watches
	for i, src := range from {
		wake, stop := s.rep.Watch(src.table, src.key)
		w.wake[i], w.stops = wake, append(w.stops, stop)
	}
	return w
}

func (w watches) close() {
	for _, stop := range w.stops {
		stop()
	}
}

// wakening is the reason why a wait has ended.
type wakening int

const (
	woken wakening = iota // something has changed
	alarmed
	ended // the client has left, this node stops, or over was closed
)

func (s *Server) wait(ctx context.Context, w watches, alarm <-chan time.Time, over <-chan struct{}) wakening {
	select {
	case <-w.wake[0]:
	case <-w.wake[1]:
	case <-w.wake[2]:
	case <-w.wake[3]:
	case <-alarm:
		return alarmed
	case <-over:
		return ended
	case <-s.draining:
		return ended
	case <-ctx.Done():
		return ended
	}
	return woken
}
