package outbox_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

// imageWorldOf returns a leader that delivers rows without events, and the number of rows that it has read.
func imageWorldOf(t *testing.T) (*world, *outbox.Task, *atomic.Int64) {
	t.Helper()
	w := shared(t)
	w.captured(t)
	reads := &atomic.Int64{}
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		if pks[0][0] != "0" { // that row only makes the deliveries prompt
			reads.Add(int64(len(pks)))
		}
		return w.source.ReadRows(ctx, m, pks)
	})
	task := w.task(t)
	lead(t, task)
	return w, task, reads
}

// imageOf returns an image of a row that MySQL need not have.
func (w *world) imageOf(t *testing.T, id int, text string) *mapping.Image {
	t.Helper()
	columns, err := w.source.Columns(t.Context(), w.spec().Table)
	if err != nil {
		t.Fatal(err)
	}
	return &mapping.Image{Columns: columns, Cells: []mapping.Cell{{Bytes: []byte(strconv.Itoa(id))}, {Bytes: []byte(text)}, {Bytes: []byte("1")}}}
}

// deliverImages repeats a call until it leaves no row for the log, as deliverNow does. prepare returns the time of the images.
func (w *world) deliverImages(t *testing.T, task *outbox.Task, offered []fsm.RowRef, images []*mapping.Image, prepare func() time.Time) (outdated bool) {
	t.Helper()
	harness.Until(t, "the images are delivered without events", func() bool {
		w.enqueue(t, row(0))
		w.drained(t)
		counted(t, task)
		var rest []fsm.RowRef
		rest, outdated = task.DeliverImages(t.Context(), offered, images, prepare())
		return len(rest) == 0
	})
	return outdated
}

func TestDeliverImages_WritesTheLastImageOfARowWithoutReadingIt(t *testing.T) {
	t.Parallel()
	w, task, reads := imageWorldOf(t)
	w.fill(t, 4)
	w.deliverNow(t, task, rows(1, 5)...)
	w.exec(t, "UPDATE items SET v = 'selected'")
	offered := []fsm.RowRef{row(1), row(1), row(2), row(3), row(3), row(4)}
	otherType := w.imageOf(t, 4, "of another column")
	otherType.Columns[1].Type = "enum('a')"
	deleted := &mapping.Image{Columns: w.imageOf(t, 2, "").Columns}
	images := []*mapping.Image{w.imageOf(t, 1, "first"), w.imageOf(t, 1, "last"), deleted, w.imageOf(t, 3, "before a cascade"), nil, otherType}
	var before outbox.MappingStats
	outdated := w.deliverImages(t, task, offered, images, func() time.Time {
		reads.Store(0)
		before = counted(t, task)
		return time.Now()
	})
	got := []string{w.cached(t, 1), w.cached(t, 2), w.cached(t, 3), w.cached(t, 4)}
	if want := []string{value(1, "last", 1), "", value(3, "selected", 1), value(4, "selected", 1)}; !slices.Equal(got, want) || outdated {
		t.Errorf("Redis has %q, want %q; outdated: %t", got, want, outdated)
	}
	after := counted(t, task)
	if reads.Load() != 2 || after.FromBinlog-before.FromBinlog != 2 || after.FromSelect-before.FromSelect != 2 {
		t.Errorf("%d rows were read; the counts went from %+v to %+v", reads.Load(), before, after)
	}
}

func TestDeliverImages_ReadsARowIfAnEarlierReadMayHaveBeenNewer(t *testing.T) {
	t.Parallel()
	for name, overtake := range map[string]func(*testing.T, *world, *outbox.Task){
		"of an event": func(t *testing.T, w *world, _ *outbox.Task) { w.enqueue(t, row(1)); w.drained(t) },
		"without one": func(t *testing.T, w *world, task *outbox.Task) { w.deliverNow(t, task, row(1)) },
		"and forgotten": func(t *testing.T, w *world, task *outbox.Task) {
			w.deliverNow(t, task, rows(1, 2*w.cfg.RecentRowsMax)...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			w.cfg.BatchRowsMax, w.cfg.RecentRowsMax = 20, 20
			w.captured(t)
			task := w.task(t)
			lead(t, task)
			w.write(t, 1, "new")
			outdated := w.deliverImages(t, task, rows(1, 2), []*mapping.Image{w.imageOf(t, 1, "old")}, func() time.Time {
				asOf := time.Now()
				overtake(t, w, task)
				counted(t, task)
				return asOf
			})
			if w.agree(t, 1); !outdated {
				t.Error("the caller is not told to ask where the log ends")
			}
		})
	}
}

func TestDeliverImages_EarlierImagesDoNotOutdateLaterOnes(t *testing.T) {
	t.Parallel()
	w, task, reads := imageWorldOf(t)
	outdated := w.deliverImages(t, task, rows(1, 2), []*mapping.Image{w.imageOf(t, 1, "second")}, func() time.Time {
		asOf := time.Now()
		w.deliverImages(t, task, rows(1, 2), []*mapping.Image{w.imageOf(t, 1, "first")}, func() time.Time { return asOf })
		return asOf
	})
	if got := w.cached(t, 1); got != value(1, "second", 1) || outdated || reads.Load() != 0 {
		t.Errorf("Redis has %q after %d reads; outdated: %t", got, reads.Load(), outdated)
	}
}

func TestDeliverImages_AreNotTakenForNewerThanTheyAre(t *testing.T) {
	t.Parallel()
	w, task, _ := imageWorldOf(t)
	var asOf, later time.Time
	w.deliverImages(t, task, rows(1, 2), []*mapping.Image{w.imageOf(t, 1, "old")}, func() time.Time {
		asOf = time.Now()
		later = asOf.Add(time.Nanosecond)
		return asOf
	})
	counted(t, task)
	if task.DeliveredSince(row(1), later) || !task.DeliveredSince(row(1), asOf.Add(-time.Nanosecond)) {
		t.Error("a barrier would take the image for a row that was read when its delivery began")
	}
}

func TestDeliverImages_FromBeforeTheEpochAreRead(t *testing.T) {
	t.Parallel()
	w, task, _ := imageWorldOf(t)
	w.write(t, 1, "new")
	harness.Until(t, "the task runs", func() bool { _, covered := task.Recent(row(1), w.log.revision()); return covered })
	asOf := time.Now() // a former leader may write until the first batch begins its epoch
	if outdated := w.deliverImages(t, task, rows(1, 2), []*mapping.Image{w.imageOf(t, 1, "old")}, func() time.Time { return asOf }); !outdated {
		t.Error("the caller is not told to ask where the log ends")
	}
	w.agree(t, 1)
}
