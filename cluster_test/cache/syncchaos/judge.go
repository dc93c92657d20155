package syncchaos

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const judgeWithin = 2 * time.Minute

// Verdict has the results of all checks.
type Verdict struct {
	Keys      int `json:"keys"`                     // keys that should exist according to the rows, and keys without a row
	Unequal   int `json:"unequal"`                  // keys that differ from their rows without an explanation
	Explained int `json:"unequal_direct_explained"` // keys that differ because their last commit was direct, and its call was not accepted
	Lost      int `json:"lost"`                     // keys that differ although the event of their last commit was accepted, and accepted events that are not done
	Backwards int `json:"backwards"`                // tokens that fell, and keys that went back to an older value
	Phantom   int `json:"phantom"`                  // values that were written although their transaction was rolled back or never announced

	Commits     [ledger.Captured + 1]int `json:"commits"` // the index is a ledger.Way
	RolledBack  [ledger.Captured + 1]int `json:"rolled_back"`
	Accepted    int                      `json:"accepted"`  // transactions whose calls were answered
	Forgotten   int                      `json:"forgotten"` // outcomes that were deliberately not reported
	Unknown     int                      `json:"unknown"`   // commits that were not confirmed
	Kept        int                      `json:"kept"`      // calls that the SDK kept and repeated
	Uncalled    int                      `json:"uncalled"`  // direct commits without an accepted call
	Abandoned   int                      `json:"abandoned"` // keys whose last commit was one of these, whether or not they were repaired later
	Gaps        int                      `json:"gaps"`      // ledgers with missing lines
	Unannounced int                      `json:"unannounced"`
	Untrue      int                      `json:"untrue"` // commits that were reported as rolled back, and confirmed commits that do not exist
	GuardWrites int                      `json:"guard_writes"`
	ValueWrites int                      `json:"value_writes"`
	Dead        int                      `json:"dead"`
	Refused     int                      `json:"refused"`
	Counters    Counters                 `json:"counters"`

	LateFillsLeft int `json:"late_fills_left"` // old values of slow readers in the adopted cache

	last        []ledger.Event // the last accepted event of each key
	differences []string
}

// evidence has everything that is checked.
type evidence struct {
	db      *sql.DB
	cache   *redis.Client
	ledgers []string
	fills   []lateFill
	aof     string
	lives   []life // earlier contents of Redis' file, read before its end was cut off
}

// life has the results of one reading of the append-only file.
type life struct {
	order  oracle.Order
	counts map[string][]int    // the values of each counter's key, in their order
	values map[string]int      // serials of the values that were written
	writes map[string][]string // for each key, the serials of its values in the order in which they were written
}

func (r *run) evidence() evidence {
	r.t.Helper()
	ledgers, err := filepath.Glob(filepath.Join(r.world.dir, "*.ledger"))
	if err != nil || len(ledgers) == 0 {
		r.t.Fatalf("no ledgers: %v", err)
	}
	return evidence{db: r.world.db, cache: services.GoRedis(r.world.redis), ledgers: ledgers, aof: r.world.aof(), lives: r.lives, fills: r.adoption.fills}
}

// look compares all sources, and logs the first differences.
func (r *run) look(e evidence) Verdict {
	r.t.Helper()
	v, err := examine(r.t.Context(), e, func() life { return r.readLife(e.aof) })
	if err != nil {
		r.t.Fatal(err)
	}
	for _, d := range v.differences[:min(len(v.differences), complaintsMax)] {
		r.t.Log(d)
	}
	return v
}

func (r *run) readLife(folder string) life {
	r.t.Helper()
	l, err := readLife(folder)
	if err != nil {
		r.t.Fatal(err)
	}
	return l
}

// readLife reads the append-only file: the order of the tokens, and the transactions whose values were written.
func readLife(folder string) (life, error) {
	l := life{values: map[string]int{}, writes: map[string][]string{}, counts: map[string][]int{}}
	order, err := oracle.ReadAOF(folder, guardPrefix, l.take, l.takeCount)
	l.order = order
	return l, err
}

// take counts a command in which Quiesce writes a value.
func (l life) take(command []string) {
	if len(command) < 3 || strings.HasPrefix(command[1], guardPrefix) || strings.HasPrefix(command[1], adoptedPrefix) {
		return
	}
	switch {
	case strings.EqualFold(command[0], "SET"):
		var value struct{ Serial string }
		if json.Unmarshal([]byte(command[2]), &value) != nil {
			value.Serial = command[2] // not a value that Quiesce has written
		}
		l.note(command[1], value.Serial)
	case strings.EqualFold(command[0], "MSET"):
		for pair := range slices.Chunk(command[1:], 2) {
			l.take(append([]string{"SET"}, pair...))
		}
	case strings.EqualFold(command[0], "HSET"):
		if at := slices.Index(command, "serial"); at >= 2 && at+1 < len(command) {
			l.note(command[1], command[at+1])
		}
	}
}

func (l life) note(key, serial string) {
	l.values[serial]++
	l.writes[key] = append(l.writes[key], serial)
}

// books has the contents of all ledgers.
type books struct {
	way        map[string]ledger.Way // by serial
	committed  map[string]bool
	rolledBack map[string]bool
	unknown    map[string]bool // commits with an unknown outcome
	accepted   map[string]bool
	events     map[string]ledger.Event // the last accepted event of each key
	doomed     map[string]bool
}

// called reports whether the cluster was informed after the commit, as a direct change requires. If the outcome of the
// commit is unknown, the call may have come before it: a server that is shutting down, or has lost the connection, may
// complete a commit after the row was read.
func (b books) called(serial string) bool { return b.accepted[serial] && !b.unknown[serial] }

// abandoned counts the keys whose last commit the cluster was not told of. last has the serial of that commit for each key.
func (b books) abandoned(last map[string]string) (keys int) {
	for _, serial := range last {
		if b.way[serial] == ledger.Direct && !b.called(serial) {
			keys++
		}
	}
	return keys
}

func (v *Verdict) read(paths []string) (books, error) {
	b := books{way: map[string]ledger.Way{}, committed: map[string]bool{}, rolledBack: map[string]bool{}, unknown: map[string]bool{}, accepted: map[string]bool{}, events: map[string]ledger.Event{}, doomed: map[string]bool{}}
	for _, path := range paths {
		lines, err := ledger.Read(path)
		if err != nil && lines == nil {
			return b, err
		}
		if err != nil {
			v.Gaps++
		}
		for _, l := range lines {
			switch l.Op {
			case ledger.Intent:
				b.way[l.Serial] = l.Way
				if l.Doomed {
					b.doomed[l.Serial] = true
				}
			case ledger.Committed:
				b.committed[l.Serial] = true
			case ledger.RolledBack:
				b.rolledBack[l.Serial] = true
			case ledger.Unknown:
				v.Unknown++
				b.unknown[l.Serial] = true
			case ledger.Forgotten:
				v.Forgotten++
			case ledger.Kept:
				v.Kept++
			case ledger.Accepted:
				b.accepted[l.Serial] = true
				for _, e := range l.Events {
					key := e.Mapping + " " + e.PK + " " + e.Key
					if e.Token > b.events[key].Token {
						b.events[key] = e
					}
				}
			}
		}
	}
	return b, nil
}

// examine checks the evidence.
func examine(ctx context.Context, e evidence, read func() life) (v Verdict, err error) {
	ctx, cancel := context.WithTimeout(ctx, judgeWithin)
	defer cancel()
	b, err := v.read(e.ledgers)
	if err != nil {
		return v, err
	}
	happened, last, err := journal(ctx, e.db)
	if err != nil {
		return v, err
	}
	v.transactions(b, happened)
	v.Abandoned = b.abandoned(last)
	for _, m := range mappings() {
		report, err := oracle.Compare(ctx, e.db, e.cache, m.Mapping)
		if err != nil {
			return v, err
		}
		v.Keys += report.Rows
		for _, d := range report.Differences {
			v.difference(b, m, d, last[d.Key])
		}
	}
	commits, err := commitsByKey(ctx, e.db)
	if err != nil {
		return v, err
	}
	lives := append(slices.Clone(e.lives), read())
	v.written(b, lives)
	v.valueOrder(commits, lives)
	err = errors.Join(v.counterOrder(ctx, e, lives), v.lateFills(ctx, e))
	return v, err
}

// journal returns the serials that were committed, and the last one of each key.
func journal(ctx context.Context, db *sql.DB) (happened map[string]bool, last map[string]string, err error) {
	rows, err := db.QueryContext(ctx, "SELECT k, serial FROM journal ORDER BY seq")
	if err != nil {
		return nil, nil, err
	}
	defer rows.Close()
	happened, last = map[string]bool{}, map[string]string{}
	for rows.Next() {
		var key, serial string
		if err := rows.Scan(&key, &serial); err != nil {
			return nil, nil, err
		}
		happened[serial], last[key] = true, serial
	}
	return happened, last, rows.Err()
}

// transactions compares the ledgers with the journal.
func (v *Verdict) transactions(b books, happened map[string]bool) {
	for serial := range happened {
		way, announced := b.way[serial]
		if !announced {
			v.Unannounced++
			continue
		}
		v.Commits[way]++
		if b.rolledBack[serial] || b.doomed[serial] {
			v.Untrue++
			v.differences = append(v.differences, serial+" was said to be rolled back, and happened")
		}
		if way == ledger.Direct && !b.called(serial) {
			v.Uncalled++
		}
	}
	for serial := range b.committed {
		if !happened[serial] {
			v.Untrue++
			v.differences = append(v.differences, serial+" was confirmed, and did not happen")
		}
	}
	for serial, way := range b.way {
		if !happened[serial] {
			v.RolledBack[way]++
		}
	}
	v.Accepted = len(b.accepted)
	for _, e := range b.events {
		v.last = append(v.last, e)
	}
}

// difference decides whether a difference is explained.
func (v *Verdict) difference(b books, m mapping, d oracle.Difference, serial string) {
	if d.Want == "" {
		v.Keys++
	}
	called := serial != "" && (m.way != ledger.Direct || b.called(serial))
	switch {
	case serial != "" && !called:
		v.Explained++
		return
	case called:
		v.Lost++
	}
	v.Unequal++
	v.differences = append(v.differences, fmt.Sprintf("%s of %s, last changed by %q: wanted %s, have %s", d.Key, m.name, serial, d.Want, d.Have))
}

// written checks the order of tokens and the values in all lives of Redis. It counts each error once.
func (v *Verdict) written(b books, lives []life) {
	fell, phantoms := map[oracle.Step]bool{}, map[string]bool{}
	for _, l := range lives {
		for _, s := range l.order.Backwards {
			fell[s] = true
		}
		for serial := range l.values {
			if _, announced := b.way[serial]; !announced || b.doomed[serial] || b.rolledBack[serial] {
				phantoms[serial] = true
			}
		}
	}
	whole := lives[len(lives)-1]
	v.GuardWrites, v.ValueWrites = whole.order.Writes, 0
	for _, n := range whole.values {
		v.ValueWrites += n
	}
	for s := range fell {
		v.differences = append(v.differences, fmt.Sprintf("%s went from %d to %d", s.Guard, s.From, s.To))
	}
	for serial := range phantoms {
		v.differences = append(v.differences, fmt.Sprintf("a value of %q was written", serial))
	}
	v.Backwards, v.Phantom = len(fell), len(phantoms)
}
