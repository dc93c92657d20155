package survey

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// replicaWaitMax is how long a replica may stay behind.
const replicaWaitMax = 30 * time.Second

// readRows returns the rows of each item. Of several rows it returns two.
func (t *template) readRows(ctx context.Context, m *mapping.Mapping, items []adopt.Item) (rows [][]mapping.Row, err error) {
	reader := compare.New(compare.Parts{Mapping: m, Source: pacedSource{t.Source, t.check}, Retry: t.check.whileBehind})
	for batch := range slices.Chunk(items, t.batchKeys) {
		read := readUnique
		if !t.Unique {
			read = t.readShared
		}
		more, err := read(ctx, reader, batch)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

func readUnique(ctx context.Context, reader *compare.Comparer, items []adopt.Item) ([][]mapping.Row, error) {
	var tuples [][]string
	for _, item := range items {
		tuples = append(tuples, item.Tuple)
	}
	byTuple, err := reader.ReadRows(ctx, reader.Mapping, tuples)
	rows := make([][]mapping.Row, len(items))
	for i, tuple := range tuples {
		if row := byTuple[mapping.EncodeKey(tuple)]; row != nil {
			rows[i] = []mapping.Row{*row}
		}
	}
	return rows, err
}

// readShared needs a statement for each item, because a single one could have any number of rows.
func (t *template) readShared(ctx context.Context, reader *compare.Comparer, items []adopt.Item) ([][]mapping.Row, error) {
	if err := reader.CatchUp(ctx); err != nil {
		return nil, err
	}
	rows := make([][]mapping.Row, len(items))
	for i, item := range items {
		err := t.check.paced(ctx, 1, func() (err error) {
			rows[i], err = t.Source.ReadSome(ctx, reader.Mapping, item.Tuple, 2)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// paced runs a statement that reads some rows. MySQL then rests for at least as long as that took.
func (c *check) paced(ctx context.Context, rows int, statement func() error) error {
	if err := pause.For(ctx, time.Until(c.rested)); err != nil {
		return err
	}
	began := time.Now()
	err := statement()
	byRate := time.Duration(rows) * time.Second / time.Duration(c.RowsPerSecond)
	c.rested = began.Add(max(2*time.Since(began), byRate))
	return err
}

// pacedSource reads rows for a comparer.
type pacedSource struct {
	*mysql.Source
	check *check
}

func (s pacedSource) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (rows map[string]*mapping.Row, err error) {
	err = s.check.paced(ctx, len(tuples), func() (err error) {
		rows, err = s.Source.ReadRows(ctx, m, tuples)
		return err
	})
	return rows, err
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
