package mysql

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

const (
	fenceIDBytesMax = 64
	fencesAtOnce    = 1_000

	probeStatement = "INSERT IGNORE INTO quiesce_fence (id, probe)"
)

// FenceVerdict is the result of a probe.
type FenceVerdict string

const (
	FenceCommitted  FenceVerdict = "committed"
	FenceRolledBack FenceVerdict = "rolled_back" // the transaction can no longer commit either: its INSERT would fail with 1062
	FenceOpen       FenceVerdict = "open"        // the transaction is open and holds its fence
)

// ErrFenceID means that an id cannot be that of a fence. The server would truncate it, and find another fence.
var ErrFenceID = errors.New("fence id empty or longer than 64 bytes")

// Probe determines the outcome of a transaction that must begin with inserting a fence row. Probe inserts the same row
// in a statement of its own. If the transaction is open, the statement waits; if it has committed, the row already
// exists. Otherwise Probe now owns the row, and the transaction can no longer commit.
func (o *OutboxSource) Probe(ctx context.Context, id string) (FenceVerdict, error) {
	if id == "" || len(id) > fenceIDBytesMax {
		return "", fmt.Errorf("source %s: %w", o.source.name, ErrFenceID)
	}
	bounded, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	done, err := o.source.pool.ExecContext(bounded, probeStatement+" VALUES (?, 1)", id)
	switch serverError(err) {
	case errorLockWait, errorDeadlock:
		return FenceOpen, nil
	}
	if err != nil {
		return "", o.diagnose(ctx, probingFences, err)
	}
	if n, err := done.RowsAffected(); err != nil || n == 1 {
		return FenceRolledBack, o.wrap(ctx, err)
	}
	// The row exists and is committed. It may come from an earlier probe whose result was lost.
	var probe bool
	err = o.source.pool.QueryRowContext(bounded, "SELECT probe FROM quiesce_fence WHERE id = ?", id).Scan(&probe)
	switch {
	case errors.Is(err, sql.ErrNoRows): // it was just purged, so it was old
		return FenceCommitted, nil
	case err != nil:
		return "", o.diagnose(ctx, probingFences, err)
	case probe:
		return FenceRolledBack, nil
	}
	return FenceCommitted, nil
}

// Committed returns those of the fences that a committed transaction has inserted. It takes no lock, so it waits for no
// open transaction, and cannot tell one from a transaction that was rolled back.
func (o *OutboxSource) Committed(ctx context.Context, ids []string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	list, err := json.Marshal(ids)
	if err != nil {
		return nil, err
	}
	rows, err := o.source.pool.QueryContext(ctx, "SELECT f.id FROM "+listedFences+" WHERE f.probe = 0", string(list))
	if err != nil {
		return nil, o.wrap(ctx, err)
	}
	defer rows.Close()

	committed := map[string]bool{}
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, o.wrap(ctx, err)
		}
		committed[id] = true
	}
	return committed, o.wrap(ctx, rows.Err())
}

// FencePurge determines which fences are no longer needed.
type FencePurge struct {
	CommittedAfter time.Duration       // age at which a fence of a committed transaction may be deleted
	ProbedAfter    time.Duration       // age at which a fence of a probe may be deleted: longer than any transaction can last
	Keep           func(id string) int // for a fence of a committed transaction: FenceOver, FenceInUse or FenceAlien
}

// Results of FencePurge.Keep.
const (
	FenceOver  = iota // its prepared events have ended: it is deleted after CommittedAfter
	FenceInUse        // its prepared events have not ended
	FenceAlien        // it belongs to another cluster: it is deleted after ProbedAfter
)

// PurgeFences deletes fences that are no longer needed, and returns their number. It reads the table once, in small
// steps.
func (o *OutboxSource) PurgeFences(ctx context.Context, rule FencePurge) (purged int, err error) {
	after := ""
	for {
		ids, last, err := o.oldFences(ctx, after, rule)
		if err != nil {
			return purged, o.wrap(ctx, err)
		}
		n, err := o.deleteFences(ctx, ids)
		purged += n
		if err != nil || last == "" {
			return purged, o.diagnose(ctx, deletingFences, err)
		}
		after = last
	}
}

// oldFences returns the fences to delete among those after a given one, in the order of the primary key. last is "" if
// there are no more.
func (o *OutboxSource) oldFences(ctx context.Context, after string, rule FencePurge) (ids []any, last string, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	rows, err := o.source.pool.QueryContext(ctx, "SELECT id, probe, TIMESTAMPDIFF(SECOND, created_at, CURRENT_TIMESTAMP) FROM quiesce_fence WHERE id > ? ORDER BY id LIMIT ?", after, fencesAtOnce)
	if err != nil {
		return nil, "", err
	}
	defer rows.Close()
	seen := 0
	for rows.Next() {
		var id string
		var probe bool
		var seconds int64
		if err := rows.Scan(&id, &probe, &seconds); err != nil {
			return nil, "", err
		}
		seen++
		last = id
		if rule.isOld(id, probe, time.Duration(seconds)*time.Second) {
			ids = append(ids, id)
		}
	}
	if seen < fencesAtOnce {
		last = ""
	}
	return ids, last, rows.Err()
}

func (r FencePurge) isOld(id string, probe bool, age time.Duration) bool {
	switch {
	case age < min(r.CommittedAfter, r.ProbedAfter):
		return false
	case probe:
		return age >= r.ProbedAfter
	}
	switch r.Keep(id) {
	case FenceInUse:
		return false
	case FenceAlien:
		return age >= r.ProbedAfter
	}
	return age >= r.CommittedAfter
}

func (o *OutboxSource) deleteFences(ctx context.Context, ids []any) (int, error) {
	if len(ids) == 0 {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	list, err := json.Marshal(ids)
	if err != nil {
		return 0, err
	}
	done, err := o.source.pool.ExecContext(ctx, deleteFence, string(list))
	if err != nil {
		return 0, err
	}
	n, err := done.RowsAffected()
	return int(n), err
}
