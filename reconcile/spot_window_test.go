package reconcile

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// timingOutSource times out on reads of more than rowsMax rows.
type timingOutSource struct {
	Source
	rowsMax atomic.Int64
	largest atomic.Int64 // of the reads that it has served
}

func (s *timingOutSource) ReadPart(ctx context.Context, m *mapping.Mapping, part mysql.Part, after []string, limit int) (mysql.Chunk, error) {
	if int64(limit) > s.rowsMax.Load() {
		return mysql.Chunk{}, fmt.Errorf("%w: %w", mysql.ErrUnreachable, context.DeadlineExceeded)
	}
	s.largest.Store(max(s.largest.Load(), int64(limit)))
	return s.Source.ReadPart(ctx, m, part, after, limit)
}

// ReadWindows leaves each window to ReadPart.
func (*timingOutSource) ReadWindows(context.Context, *mapping.Mapping, []mysql.Window) ([]mysql.Chunk, error) {
	return nil, nil
}

func (w *spotWorld) electWithTimeouts(rowsMax int64) *timingOutSource {
	source := &timingOutSource{Source: w.source}
	source.rowsMax.Store(rowsMax)
	w.elect(func(p *Parts) {
		for name := range p.Sources {
			p.Sources[name] = source
		}
	})
	return source
}

// newListWorld has a cache whose values each embed a list.
func newListWorld(t *testing.T, rows int) *spotWorld {
	w := newSpotWorld(t, rows, nil)
	w.exec("CREATE TABLE items (id INT PRIMARY KEY, order_id BIGINT UNSIGNED NOT NULL, KEY (order_id))")

	spec := w.mapping.Spec()
	spec.Embed = []mapping.Embed{{Table: "items", On: map[string]string{"order_id": "id"}, Columns: []mapping.ColumnSpec{{Name: "id"}}}}
	w.put(spec)
	w.redis.Do("FLUSHALL") // the guards would refuse a second fill
	w.fill()
	w.compared(rows)
	return w
}

func TestSpot_ReadsFewerListsAfterATimeout(t *testing.T) {
	t.Parallel()
	const rows = 30
	w := newListWorld(t, rows)
	w.exec("INSERT INTO items VALUES (1, ?)", id(rows-1))

	w.electWithTimeouts(3)
	w.look()
	if got := w.await("the difference", isWrong); got.Example.Key != w.key(rows-1) {
		t.Errorf("got the example %+v, want the key of the last row", got.Example)
	}
}

func TestSpot_WindowGrowsAgainWhenReadsAreFast(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newListWorld(t, 3_000)
	w.config.SpotRowsPerSecond = spotWindowMax // one window in each turn
	source := w.electWithTimeouts(20)
	w.look()

	source.rowsMax.Store(mysql.ChunkRowsMax)
	harness.Until(t, "a read of a whole window", func() bool { return source.largest.Load() >= spotWindowMax })
}

func TestSpot_TimeoutLeavesTheWindowOfPlainRowsAlone(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 30, nil)
	source := w.electWithTimeouts(0)
	w.await("the timeout", func(r spot.Report) bool { return r.Hindrance != "" })

	source.rowsMax.Store(mysql.ChunkRowsMax)
	w.look()
	if got := source.largest.Load(); got < spotWindowMax {
		t.Errorf("the largest read asked for %d rows, want a whole window of %d", got, spotWindowMax)
	}
}
