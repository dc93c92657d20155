package reaper

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Reader reads the transactions of a source and kills them. [mysql.TransactionReader] implements it and documents each
// method. One goroutine uses it at a time.
type Reader interface {
	Read(ctx context.Context, statementsFrom time.Duration) (mysql.Reading, error)
	Processes(ctx context.Context, threads []uint64) (map[uint64]mysql.Process, error)
	TableWaits(ctx context.Context) ([]mysql.TableWait, error)
	RowLockWaits(ctx context.Context) (map[string][]string, error)
	HowToFindHolder(ofRow bool) string
	Kill(ctx context.Context, reading mysql.Reading, seen []mysql.Seen) ([]mysql.KillOutcome, error)
	MayKill(ctx context.Context) (may, known bool, err error)
	HowToGrant(privilege string) string
	Release()
}

// Target is one Redis server.
type Target interface {
	BeginSweep(ctx context.Context) (Sweep, error)
}

// Sweep scans a target's keys. [rediscache.Sweep] implements it and documents each method.
type Sweep interface {
	Identity() rediscache.Identity
	Scan(ctx context.Context, pattern string, cursor uint64) (rediscache.Scanned, error)
	SpareGuards(ctx context.Context, keys []string) ([]string, error)
	OfType(ctx context.Context, keys []string, kind string) ([]string, error)
	Read(ctx context.Context, requests []rediscache.KeyRequest) ([]mapping.Actual, error)
	RemoveFields(ctx context.Context, hashes, fields []string) error
	Unlink(ctx context.Context, keys []string) (removed uint64, err error)
	Close()
}

// Redis returns a Target that uses a [rediscache.Target].
func Redis(target rediscache.Target) Target { return redisTarget{target} }

type redisTarget struct{ rediscache.Target }

// BeginSweep returns nil with an error: a nil pointer in an interface would not be nil.
func (t redisTarget) BeginSweep(ctx context.Context) (Sweep, error) {
	sweep, err := t.Target.BeginSweep(ctx)
	if err != nil {
		return nil, err
	}
	return sweep, nil
}
