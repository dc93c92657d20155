package relay

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Source has the outbox tables of one source. [mysql.OutboxSource] implements it and documents each method.
type Source interface {
	Read(ctx context.Context, limit int) (mysql.OutboxBatch, error)
	Delete(ctx context.Context, ids []uint64) error
	Refuse(ctx context.Context, refusals []mysql.Refusal) error
	Probe(ctx context.Context, fence string) (mysql.FenceVerdict, error)
	Committed(ctx context.Context, fences []string) (map[string]bool, error)
	HasTable(ctx context.Context, name string) bool
	PurgeFences(ctx context.Context, rule mysql.FencePurge) (int, error)
}

// Mapper interprets the keys of outbox rows.
type Mapper interface {
	// Keys returns the canonical keys of a row: none, one or two. If the error wraps [ErrKey], the row itself is
	// invalid. After [ErrWhole], the whole mapping needs reconciliation. After any other error the row is kept for
	// later.
	Keys(ctx context.Context, m fsm.Mapping, row Keys) ([]string, error)
}

// Keys has the keys of a row, as in the API.
type Keys struct{ PK, Old, New []json.RawMessage }

// ErrWhole means that the row does not identify which of the mapping's rows has changed, because the table was altered:
// the whole mapping needs reconciliation.
var ErrWhole = errors.New("any row may have changed")

// ErrKey means that a row's keys are not valid for its mapping.
var ErrKey = errors.New("key invalid")
