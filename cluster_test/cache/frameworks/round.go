package frameworks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	plainWorkers  = 2
	readEvery     = 200 * time.Millisecond // each row, by its plain reader
	writeEvery    = 100 * time.Millisecond
	secondAfter   = 100 * time.Millisecond // at most, for a row that changes twice
	settleWithin  = 2 * time.Minute
	restAfterLast = 3 * time.Second // longer than the replica's delay and than a reader's transaction
)

// shop has the processes of one application.
type shop struct {
	framework
	plain                []*worker
	transaction, replica *worker
}

// change is one UPDATE.
type change struct {
	id, version int
	at          time.Time // when it was committed
}

// outcome is what one application has seen in a round.
type outcome struct {
	misses      int             // of its plain readers
	staleFor    []time.Duration // for each change, until the last hit with an older row
	staleAtRest int
}

// round is one change of all rows under readers.
type round struct {
	*world
	shops   []*shop
	mixed   bool // some readers use a transaction or the replica
	repeats bool

	changes []change
}

// play returns the outcome for each shop.
func (r *round) play() []outcome {
	r.warm()
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	slow, stopSlow := context.WithCancel(ctx)
	defer stopSlow()
	var readers sync.WaitGroup
	readings := make([][]reading, len(r.shops)*plainWorkers)
	for i, s := range r.shops {
		for n, w := range s.plain {
			readers.Go(func() { readings[i*plainWorkers+n] = readPlainly(ctx, w, n) })
		}
		if r.mixed {
			readers.Go(func() { r.readInTransactions(slow, s.transaction) })
			readers.Go(func() { r.readFromReplica(slow, s.replica) })
		}
	}
	r.write()
	if r.mixed && r.repeats {
		leader := r.cluster.Leader()
		leader.Kill()
		defer leader.Start()
	}
	_ = pause.For(ctx, restAfterLast)
	stopSlow()
	r.awaitRest()
	stop()
	readers.Wait()
	outcomes := make([]outcome, len(r.shops))
	for i, s := range r.shops {
		outcomes[i] = r.judge(s, slices.Concat(readings[i*plainWorkers:(i+1)*plainWorkers]...))
	}
	return outcomes
}

// warm makes the keys of all rows right, whatever the last round has left.
func (r *round) warm() {
	r.removeKeys()
	for _, s := range r.shops {
		for id := 1; id <= rows; id++ {
			s.plain[0].ask("plain", id, 0)
		}
	}
}

func readPlainly(ctx context.Context, w *worker, number int) (all []reading) {
	for ctx.Err() == nil {
		began := time.Now()
		for id := 1 + number; id <= rows; id += plainWorkers {
			_ = pause.For(ctx, readEvery*time.Duration(id)/rows-time.Since(began))
			all = append(all, w.ask("plain", id, 5*time.Millisecond+rand.N(45*time.Millisecond)))
		}
	}
	return all
}

// readInTransactions asks for rows at the moment at which the writer removes their keys, from snapshots that are older.
func (r *round) readInTransactions(ctx context.Context, w *worker) {
	const rowsAhead = 12
	for began := time.Now(); ctx.Err() == nil; {
		id := min(rows, int(time.Since(began)/writeEvery)+rowsAhead)
		w.ask("transaction", id, max(writeEvery, time.Duration(id)*writeEvery+30*time.Millisecond-time.Since(began)))
	}
}

// readFromReplica reads every third row, so that the others are left to the readers in transactions.
func (r *round) readFromReplica(ctx context.Context, w *worker) {
	for id := 3; pause.For(ctx, 5*time.Millisecond) == nil; id = id%(rows/3*3) + 3 {
		w.ask("replica", id, 5*time.Millisecond)
	}
}

func (r *round) write() {
	began := time.Now()
	for id := 1; id <= rows; id++ {
		_ = pause.For(r.t.Context(), time.Duration(id)*writeEvery-time.Since(began))
		r.update(id)
		if id%2 == 0 {
			_ = pause.For(r.t.Context(), rand.N(secondAfter))
			r.update(id)
		}
	}
}

func (r *round) update(id int) {
	r.exec(fmt.Sprint("UPDATE shop.products SET version = version + 1 WHERE id = ", id))
	committed := time.Now()
	r.changes = append(r.changes, change{id, r.versionOf(id), committed})
}

// awaitRest waits until the status says that the last change is settled, or without repeats that it was delivered.
func (r *round) awaitRest() {
	for _, s := range r.shops {
		if r.repeats {
			r.awaitSettled(s.name, r.changes[len(r.changes)-1].at)
		} else {
			r.Must(r.t, "quiesce cache wait "+s.name)
		}
	}
}

func (r *round) judge(s *shop, readings []reading) (o outcome) {
	for _, x := range readings {
		if !x.hit {
			o.misses++
		}
	}
	for _, c := range r.changes {
		var stale time.Duration
		for _, x := range readings {
			if x.id == c.id && x.hit && x.version < c.version {
				stale = max(stale, x.at.Sub(c.at))
			}
		}
		o.staleFor = append(o.staleFor, stale)
	}
	for id := 1; id <= rows; id++ {
		if s.plain[0].ask("plain", id, 0).version != r.versionOf(id) {
			o.staleAtRest++
		}
	}
	return o
}
