package staleness

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/pause"
)

// replicaWaitMax is how long a replica may stay behind.
const replicaWaitMax = 30 * time.Second

// pacedSource reads rows for a comparer, and rests after each statement for at least as long as that took.
type pacedSource struct {
	*mysql.Source
	check *check
}

func (s pacedSource) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	began := time.Now()
	rows, err := s.Source.ReadRows(ctx, m, tuples)
	if err != nil {
		return nil, err
	}
	took := time.Since(began)
	byRate := time.Duration(len(tuples)) * time.Second / time.Duration(s.check.RowsPerSecond)
	return rows, pause.For(ctx, max(took, byRate-took))
}

func (s pacedSource) Received(ctx context.Context) (mysql.Received, error) {
	if s.check.hidesLag {
		return nil, nil
	}
	return s.Source.Received(ctx)
}

// whileBehind repeats a call while a replica is behind.
func (c *check) whileBehind(_ context.Context, call func() error) error {
	for began := time.Now(); ; c.Progress("waiting for the replica of MySQL") {
		err := call()
		if !errors.Is(err, mysql.ErrBehind) || time.Since(began) > replicaWaitMax {
			return err
		}
	}
}

// NoDeliveries is the memory of deliveries for a comparison without a cluster.
type NoDeliveries struct{}

// Recent reports that no change of the row was delivered.
func (NoDeliveries) Recent(fsm.RowRef, uint64) (touched, covered bool) { return false, true }
