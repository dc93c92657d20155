package outbox_test

import (
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

// captured makes the mapping follow the binary log.
func (w *world) captured(t testing.TB) {
	t.Helper()
	cluster := rand.Text()
	w.target.WriteAs(func() string { return cluster })
	spec := w.spec()
	spec.Way = mapping.WayBinlog
	w.putMapping(t, mappingName, spec)
}

// deliverNow offers rows until none is left for the log. A batch that a busy machine has slowed ends the shortcut until an event
// has been delivered fast.
func (w *world) deliverNow(t testing.TB, task *outbox.Task, offered ...fsm.RowRef) {
	t.Helper()
	harness.Until(t, "the rows are delivered without events", func() bool {
		w.enqueue(t, row(0))
		w.drained(t)
		counted(t, task)
		before := w.log.revision()
		rest := task.DeliverNow(t.Context(), offered, 0)
		if w.log.revision() != before {
			t.Fatal("DeliverNow has logged something")
		}
		return len(rest) == 0
	})
}

func TestDeliverNow_WritesAndRemovesWithoutEventsAndGuards(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.cfg.BatchRowsMax, w.cfg.BatchesMax = 20, 2
	w.captured(t)
	task := w.task(t)
	lead(t, task)
	w.fill(t, 100)
	began := time.Now()
	w.deliverNow(t, task, slices.Concat(rows(1, 101), rows(1, 5))...)
	if w.agree(t, 100); w.guardToken(t, 1) != 0 {
		t.Error("a value has a guard")
	}
	for _, change := range []string{"UPDATE items SET v = 'changed' WHERE id = 1", "DELETE FROM items WHERE id = 1", "INSERT INTO items VALUES (1, 'back', 1)"} {
		w.exec(t, change)
		w.deliverNow(t, task, row(1))
		w.agree(t, 100)
	}

	touched, _ := task.Recent(row(1), w.log.revision())
	written, _ := task.WrittenSince(targetName, began)
	_, timeline := task.Timeline(row(1))
	if !touched || !slices.Contains(written, row(100)) || len(timeline) < 4 || counted(t, task).Delivered < 103 {
		t.Errorf("recent: %t, %d rows written, timeline %v, %+v", touched, len(written), timeline, counted(t, task))
	}
}

func TestRemoveNow_RemovesKeysAndEndsLeasesEachTimeWithoutAToken(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.captured(t)
	spec := w.spec()
	spec.Mode = mapping.Invalidate
	w.putMapping(t, mappingName, spec)
	task := w.task(t)
	lead(t, task)
	key, guard := w.key(1), w.guard(1)
	cache := redis.NewClient(&redis.Options{Addr: w.addr})
	defer cache.Close()
	for _, remove := range []func(context.Context, []fsm.RowRef) []fsm.RowRef{task.RemoveAgain, task.RemoveAgain, task.RemoveNow, task.RemoveNow} {
		cache.Set(t.Context(), key, "old", 0)
		cache.HSet(t.Context(), guard, "l", "a lease")
		harness.Until(t, "the key is removed without an event", func() bool {
			if len(remove(t.Context(), rows(1, 3))) == 0 {
				return true
			}
			w.enqueue(t, row(0)) // see deliverNow
			w.drained(t)
			return false
		})
		if cache.Exists(t.Context(), key).Val() > 0 || cache.HExists(t.Context(), guard, "l").Val() {
			t.Fatal("the key or its lease has stayed")
		}
	}
	if rest := task.DeliverNow(t.Context(), rows(1, 3), 0); len(rest) == 0 {
		t.Error("rows were delivered for a caller that does not see to their repeats")
	}
}

func TestDeliverNow_LeavesRowsToTheLog(t *testing.T) {
	t.Parallel()
	for name, obstacle := range map[string]func(*testing.T, *world){
		"of a paused mapping": func(t *testing.T, w *world) {
			w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseMapping, Name: mappingName})
		},
		"whose key is of another type": func(t *testing.T, w *world) {
			w.redis(t, "DEL "+w.key(1))
			w.redis(t, "RPUSH "+w.key(1)+" job")
		},
		"with a dead letter": func(t *testing.T, w *world) {
			w.redis(t, "DEL "+w.key(1))
			w.redis(t, "RPUSH "+w.key(1)+" job")
			w.enqueue(t, row(1))
			w.drained(t)
			w.redis(t, "DEL "+w.key(1)+" "+w.guard(1))
		},
		"whose keys readers fill": func(t *testing.T, w *world) {
			spec := w.spec()
			spec.Way, spec.Mode = mapping.WayBinlog, mapping.WriteIfPresent
			w.putMapping(t, mappingName, spec)
			w.enqueue(t, row(0))
			w.drained(t)
		},
		"of a mapping that has changed": func(t *testing.T, w *world) {
			spec := w.spec()
			spec.Way, spec.TTLMillis = mapping.WayBinlog, 60_000
			w.putMapping(t, mappingName, spec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			w.captured(t)
			task := w.task(t)
			lead(t, task)
			w.write(t, 1, "old")
			w.deliverNow(t, task, row(1))
			w.write(t, 1, "new")
			obstacle(t, w)
			dead := w.log.dead(mappingName)
			counted(t, task)
			if rest := task.DeliverNow(t.Context(), rows(1, 2), 0); !slices.Equal(rest, rows(1, 2)) {
				t.Errorf("the rest is %v", rest)
			}
			if counted(t, task); w.cached(t, 1) == value(1, "new", 2) || w.log.dead(mappingName) != dead {
				t.Errorf("the key has %q, and there are %d dead letters", w.cached(t, 1), w.log.dead(mappingName))
			}
		})
	}
}

func TestDeliverNow_DoesNotWaitForASourceThatHangs(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.captured(t)
	var hang atomic.Bool
	release := make(chan struct{})
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		found, err := w.source.ReadRows(ctx, m, pks)
		if hang.Swap(false) {
			<-release
		}
		return found, err
	})
	task := w.task(t)
	lead(t, task)
	w.write(t, 1, "first")
	harness.Until(t, "an offered row hangs", func() bool {
		hang.Store(false)
		w.deliverNow(t, task, row(1))
		hang.Store(true)
		if rest := task.DeliverNow(t.Context(), rows(1, 2), 0); len(rest) != 1 {
			t.Errorf("the rest is %v", rest)
		}
		return !hang.Load()
	})
	// The row changes again while its old value is still on the way.
	w.write(t, 1, "second")
	w.enqueue(t, task.DeliverNow(t.Context(), rows(1, 2), 0)...)
	close(release)
	w.drained(t)
	w.agree(t, 1)
}

func TestOrder_BatchOfARemovedMappingDoesNotOverwriteItsSuccessor(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.captured(t)
	var hang atomic.Bool
	release := make(chan struct{})
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		found, err := w.source.ReadRows(ctx, m, pks)
		if hang.Swap(false) {
			<-release
		}
		return found, err
	})
	task := w.task(t)
	lead(t, task)
	w.write(t, 1, "old")
	hang.Store(true)
	w.enqueue(t, row(1))
	harness.Until(t, "the old row is read", func() bool { return !hang.Load() })

	w.log.Must(t, fsm.DeleteMapping{Name: mappingName, Force: true})
	spec := w.spec()
	spec.Way = mapping.WayBinlog
	w.putMapping(t, "successor", spec)
	w.write(t, 1, "new")
	w.enqueue(t, fsm.RowRef{Mapping: "successor", PK: row(1).PK})
	harness.Until(t, "the new row is delivered", func() bool { return w.log.pending("successor") == 0 })
	close(release)
	harness.Until(t, "the old batch has ended", func() bool { return task.Share(mappingName).InFlight == 0 })
	w.agree(t, 1)
}

func TestOrder_EventsOfApplicationsLeaveTheirTokensInGuards(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.captured(t)
	task := w.task(t)
	lead(t, task)
	w.fill(t, 2)
	w.enqueue(t, row(1))
	w.drained(t)
	task.KeepGuards(mappingName)
	token := w.enqueue(t, row(2))[0].Token
	if w.drained(t); w.guardToken(t, 1) != 0 || w.guardToken(t, 2) != token {
		t.Errorf("the guards have the tokens %d and %d, want 0 and %d", w.guardToken(t, 1), w.guardToken(t, 2), token)
	}
}

// The table changes after the read without an event, so the key shows whether the row was read again.
func TestDeliverRead_WritesWhatWasReadUnlessSomethingNewerMayBeCached(t *testing.T) {
	t.Parallel()
	ttlMillis := int64(60_000) // rises with each attempt, because the same declaration would be no change
	for name, c := range map[string]struct {
		meanwhile func(*testing.T, *world, *outbox.Task)
		want      string
	}{
		"nothing":                  {func(*testing.T, *world, *outbox.Task) {}, value(1, "read", 1)},
		"another row is delivered": {func(t *testing.T, w *world, task *outbox.Task) { w.deliverNow(t, task, row(2)) }, value(1, "read", 1)},
		"the row is delivered":     {func(t *testing.T, w *world, task *outbox.Task) { w.deliverNow(t, task, row(1)) }, value(1, "newer", 2)},
		"more is delivered than is remembered": {func(t *testing.T, w *world, task *outbox.Task) {
			w.deliverNow(t, task, row(1))
			w.deliverNow(t, task, rows(2, 40)...)
		}, value(1, "newer", 2)},
		"the mapping changes": {func(t *testing.T, w *world, task *outbox.Task) {
			spec := w.spec()
			ttlMillis++
			spec.Way, spec.TTLMillis = mapping.WayBinlog, ttlMillis
			w.putMapping(t, mappingName, spec)
			w.deliverNow(t, task, row(2))
		}, value(1, "newer", 2)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			w.cfg.BatchRowsMax, w.cfg.RecentRowsMax = 20, 20
			w.captured(t)
			task := w.task(t)
			lead(t, task)
			harness.Until(t, "the row is delivered without an event, and soon after its read", func() bool {
				w.exec(t, "REPLACE INTO items VALUES (1, 'read', 1)")
				w.deliverNow(t, task, row(2))
				read := w.read(t, 1)
				w.write(t, 1, "newer")
				c.meanwhile(t, w, task)
				return len(task.DeliverRead(t.Context(), read, rows(1, 2), 0)) == 0 && time.Since(read.Began) < deadline/4
			})
			if got := w.cached(t, 1); got != c.want {
				t.Errorf("the key has %s, want %s", got, c.want)
			}
		})
	}
}

// read reads a row as a backfill does.
func (w *world) read(t testing.TB, id int) mapping.Read {
	t.Helper()
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
	rule, err := w.servers.Mappings.Compile(record.Name, record.Revision, record.Spec, record.Columns)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	found, err := w.source.ReadRow(t.Context(), rule, []string{strconv.Itoa(id)})
	if err != nil {
		t.Fatal(err)
	}
	return mapping.Read{By: rule, Began: began, Rows: []*mapping.Row{found}}
}
