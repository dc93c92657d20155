package writer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
)

// Some rows are changed often and at the same time, many others rarely. If a change of a rare one is not reported, its
// cache keys stay wrong.
const (
	hottest   = 4
	hotIDs    = 80
	coldIDs   = 3_000
	coldFrom  = 1_000
	codesEach = 6 // codes per ID

	chanceHottest = 8 // in percent; each of these numbers includes the one before it
	chanceHot     = 45
	chanceChange  = 60 // of changes of an existing row: change its values
	chanceRecode  = 75 // change its other key
	chanceMove    = 85 // change its primary key; otherwise delete the row
	nameMax       = 4
)

var names = [nameMax]string{"näme", `quote " and \ slash`, "日本語", "🦆 duck"}

// errRaced means that another transaction has changed the row since the plan was made.
var errRaced = errors.New("somebody else has changed the row")

type kind int

const (
	insert kind = iota
	change
	recode
	move
	remove
)

// plan is a change of one row. It is made before the transaction begins, because prepared events need it.
type plan struct {
	way          ledger.Way
	kind         kind
	id, toID     int64
	code, toCode int64
	serial       string
}

// queryer is a connection pool.
type queryer interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func anyID(rng *rand.Rand) int64 {
	switch dice := rng.IntN(100); {
	case dice < chanceHottest:
		return rng.Int64N(hottest)
	case dice < chanceHot:
		return rng.Int64N(hotIDs)
	}
	return coldFrom + rng.Int64N(coldIDs)
}

func anyCode(rng *rand.Rand) int64 {
	id := anyID(rng)
	return id*codesEach + rng.Int64N(codesEach)
}

// newPlan reads a row and decides how to change it.
func newPlan(ctx context.Context, db queryer, rng *rand.Rand, way ledger.Way) (plan, error) {
	p := plan{way: way, id: anyID(rng)}
	p.toID, p.toCode = p.id, anyCode(rng)
	err := db.QueryRowContext(ctx, "SELECT code FROM "+Table(way)+" WHERE id = ?", p.id).Scan(&p.code)
	if errors.Is(err, sql.ErrNoRows) {
		p.code = p.toCode
		return p, nil
	}
	switch dice := rng.IntN(100); {
	case dice < chanceChange:
		p.kind, p.toCode = change, p.code
	case dice < chanceRecode:
		p.kind = recode
	case dice < chanceMove:
		p.kind, p.toID, p.toCode = move, anyID(rng), p.code
	default:
		p.kind, p.toCode = remove, p.code
	}
	return p, err
}

// changes returns the plan's changes for the SDK.
func (p plan) changes() []client.Change {
	text, hash := client.Change{Mapping: MappingJSON(p.way), PK: p.toID}, client.Change{Mapping: MappingHash(p.way)}
	if p.toID != p.id {
		text.OldKey = p.id
	}
	if p.kind != remove {
		hash.NewKey = p.toCode
	}
	if p.kind == remove || p.toCode != p.code {
		hash.OldKey = p.code
	}
	return []client.Change{text, hash}
}

// keys returns the cache keys that the plan affects.
func (p plan) keys() []string {
	keys := []string{fmt.Sprint(PrefixJSON(p.way), p.id), fmt.Sprint(PrefixHash(p.way), p.code)}
	if p.toID != p.id {
		keys = append(keys, fmt.Sprint(PrefixJSON(p.way), p.toID))
	}
	if p.toCode != p.code {
		keys = append(keys, fmt.Sprint(PrefixHash(p.way), p.toCode))
	}
	return keys
}

// apply makes the change, and inserts its cache keys into the journal.
func (p plan) apply(ctx context.Context, tx client.Execer, rng *rand.Rand) error {
	name, n, price := names[rng.IntN(nameMax)], rng.IntN(1_000_000), fmt.Sprintf("%d.%02d", rng.IntN(1_000), rng.IntN(100))
	var note any
	if rng.IntN(2) == 0 {
		note = "a note"
	}
	var result sql.Result
	var err error
	switch p.kind {
	case insert:
		result, err = tx.ExecContext(ctx, "INSERT INTO "+Table(p.way)+" (id, code, serial, name, n, price, note) VALUES (?, ?, ?, ?, ?, ?, ?)", p.id, p.code, p.serial, name, n, price, note)
	case remove:
		result, err = tx.ExecContext(ctx, "DELETE FROM "+Table(p.way)+" WHERE id = ? AND code = ?", p.id, p.code)
	default:
		result, err = tx.ExecContext(ctx, "UPDATE "+Table(p.way)+" SET id = ?, code = ?, serial = ?, name = ?, n = ?, price = ?, note = ? WHERE id = ? AND code = ?",
			p.toID, p.toCode, p.serial, name, n, price, note, p.id, p.code)
	}
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n != 1 {
		return errors.Join(errRaced, err)
	}
	for _, key := range p.keys() {
		if _, err := tx.ExecContext(ctx, "INSERT INTO journal (k, serial) VALUES (?, ?)", key, p.serial); err != nil {
			return err
		}
	}
	return nil
}
