package syncchaos

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A few rows hold counters that rise all the time. The leader takes them from the binary log, and reads them when it repairs, or
// cannot be sure. Redis' file shows each value that their keys have had.

const (
	counters      = "counters" // the table and its cache
	counterPrefix = "counter:"
	counterField  = "count"
	counterRows   = 3
	ballastRows   = 1_000 // further rows, of which one change fills a batch of the binary log's reader
	ballastTimes  = 20
	countEvery    = 5 * time.Millisecond
	detour        = 1 << 40 // each transaction adds it first, and takes it back before it commits

	rereadEvery = 20 * time.Millisecond
	disturbMin  = 500 * time.Millisecond
	disturbMax  = 2 * time.Second
)

// Counters describes what the keys of the counters have held.
type Counters struct {
	Writes     int `json:"writes"`
	Wrong      int `json:"wrong"`       // writes of a lower value than the one before, or of one that was never committed
	FromBinlog int `json:"from_binlog"` // the most rows that one node was seen to have taken from the binary log
}

// declareCounters creates the table and its cache. Its other column has values that no counter reaches, in case columns are mixed up.
func (w *world) declareCounters() {
	w.t.Helper()
	w.exec("CREATE TABLE counters (id INT PRIMARY KEY, count BIGINT NOT NULL DEFAULT 0, other BIGINT NOT NULL DEFAULT " + strconv.Itoa(detour) + ")")
	rows := make([]string, counterRows+ballastRows)
	for id := range rows {
		rows[id] = fmt.Sprintf("(%d)", id)
	}
	w.exec("INSERT INTO counters (id) VALUES " + strings.Join(rows, ", "))
	spec := map[string]any{"source": writer.Source, "target": "cache", "table": counters, "primary_key": []string{"id"}, "way": "binlog",
		"mode": "write_through", "encoding": "hash", "key": counterPrefix + "{id}", "columns": []map[string]any{{"name": counterField}}, "owns_prefix": true}
	w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + counters, Body: spec}, nil)
}

// startCounting raises the counters until the function that it returns is called.
func (r *run) startCounting() (stop func()) {
	return r.world.background(func(ctx context.Context) {
		for n := 0; pause.For(ctx, countEvery) == nil; n++ {
			_ = raise(context.WithoutCancel(ctx), r.world.db, n%counterRows) // MySQL may be down
		}
	})
}

func raise(ctx context.Context, db *sql.DB, id int) error {
	ctx, cancel := context.WithTimeout(ctx, queryWithin)
	defer cancel()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it does nothing after the commit
	for _, step := range []int{detour, 1 - detour} {
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE counters SET count = count + %d WHERE id = %d", step, id)); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// rereadCounters has the leader read the rows again and again for a while, as a repair does with rows that differ.
func (r *run) rereadCounters() time.Duration {
	d := disturbMin + r.some(disturbMax-disturbMin)
	caller := r.world.c.Caller()
	for began, n := time.Now(), 0; time.Since(began) < d; n++ {
		event := api.RowEvent{Mapping: counters, PK: []json.RawMessage{json.RawMessage(strconv.Itoa(n % counterRows))}}
		answer, err := caller.Do(r.t.Context(), harness.Request{Method: http.MethodPost, Path: "/v1/outbox/events", Body: map[string]any{"events": []api.RowEvent{event}}})
		if err != nil || answer.Status >= http.StatusBadRequest {
			r.complain("an event for a counter was not accepted: %v, %s", err, answer.Body)
		}
		r.rest(rereadEvery)
	}
	return d.Round(time.Millisecond)
}

func (r *run) repairCounters() string {
	for id := range counterRows {
		r.redo("UNLINK", counterPrefix+strconv.Itoa(id))
	}
	// It is refused while another one runs, which does as well.
	_, _ = r.world.c.Caller().Do(r.t.Context(), harness.Request{Method: http.MethodPost, Path: "/v1/caches/" + counters + "/repair", Body: map[string]any{}})
	return fmt.Sprintf("the keys were removed, and their rows were read again for %s", r.rereadCounters())
}

// migrateCounters swaps the places of the counter and the other column, which have the same type.
func (r *run) migrateCounters() string {
	place := []string{"other", "id"}[r.migrations%2]
	r.migrations++
	harness.Eventually(r.t, harness.ReadyWithin, "the migration", func() error {
		_, err := r.world.db.ExecContext(r.t.Context(), "ALTER TABLE counters MODIFY count BIGINT NOT NULL DEFAULT 0 AFTER "+place)
		return err
	})
	return "the counter follows column " + place
}

// holdBinlog lets a backlog of many batches grow in the binary log. While the leader works through it, reads put newer values into
// Redis than the next batch has.
func (r *run) holdBinlog() string {
	scope := api.OutboxScope{Source: writer.Source}
	r.world.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/pause", Body: scope}, nil)
	for range ballastTimes {
		_, _ = r.world.db.ExecContext(r.t.Context(), "UPDATE counters SET count = count + 1 WHERE id >= ?", counterRows) // fewer do as well
		r.rest(rereadEvery)
	}
	r.world.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/resume", Body: scope}, nil)
	return fmt.Sprintf("it had %d batches, and then the rows were read again for %s", ballastTimes, r.rereadCounters())
}

// noteImages looks how many rows the leader has taken from the binary log.
func (r *run) noteImages() {
	leader, _ := r.leader()
	r.fromBinlog = max(r.fromBinlog, r.world.imagesOf(leader, counters))
}

// imagesOf returns how many rows of a cache a node has taken from the binary log.
func (w *world) imagesOf(node *harness.Node, cache string) int {
	answer, _ := w.c.Send(w.t.Context(), node, harness.Request{Method: http.MethodGet, Path: "/metrics"}) // a later look will do
	_, rest, _ := strings.Cut(string(answer.Body), `quiesce_cache_rows_total{from="binlog",mapping="`+cache+`"} `)
	var rows float64
	_, _ = fmt.Sscan(rest, &rows) // a new leader has none yet
	return int(rows)
}

// takeCount notes a command that writes a counter.
func (l life) takeCount(command []string) {
	at := slices.Index(command, counterField)
	if at < 2 || at+1 >= len(command) || !strings.EqualFold(command[0], "HSET") || !strings.HasPrefix(command[1], counterPrefix) {
		return
	}
	count, err := strconv.Atoi(command[at+1])
	if err != nil {
		count = detour
	}
	l.counts[command[1]] = append(l.counts[command[1]], count)
}

// logWrongCounters shows the keys that differ from their rows, and what the leader knows, because the servers end with the test.
func (r *run) logWrongCounters() {
	ctx := context.WithoutCancel(r.t.Context())
	shown := 0
	for id := 0; id < counterRows+ballastRows && shown < counterRows; id++ {
		var count string
		err := r.world.db.QueryRowContext(ctx, "SELECT count FROM counters WHERE id = ?", id).Scan(&count)
		if cached := r.world.redis.HGet(counterPrefix+strconv.Itoa(id), counterField); cached != count {
			timeline, _ := r.world.c.Caller().Do(ctx, harness.Request{Method: http.MethodGet, Path: fmt.Sprintf("/v1/keys/timeline?mapping=%s&pk=[%d]", counters, id)})
			r.t.Logf("counter %d is %q in Redis, and %q in its row (%v); its deliveries: %s", id, cached, count, err, timeline.Body)
			shown++
		}
	}

	status, err := r.world.c.Caller().Do(ctx, harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + counters})
	r.t.Logf("the status of the counters: %s (%v)", status.Body, err)
}

// counterOrder checks each value that the counters have had in Redis, and that they end as their rows. It counts a wrong write once,
// although several lives may have it.
func (v *Verdict) counterOrder(ctx context.Context, e evidence, lives []life) error {
	wrong := map[string]bool{}
	for _, l := range lives {
		writes := 0
		for key, counts := range l.counts {
			writes += len(counts)
			had := 0
			for _, count := range counts {
				if count < had || count >= detour {
					wrong[fmt.Sprintf("%s went from %d to %d", key, had, count)] = true
					continue
				}
				had = count
			}
		}
		v.Counters.Writes = max(v.Counters.Writes, writes)
	}
	for id := range counterRows {
		var count string
		if err := e.db.QueryRowContext(ctx, "SELECT count FROM counters WHERE id = "+strconv.Itoa(id)).Scan(&count); err != nil {
			return err
		}
		if cached := e.cache.HGet(ctx, counterPrefix+strconv.Itoa(id), counterField).Val(); cached != count {
			wrong[fmt.Sprintf("counter %d ends at %q, and its row at %s", id, cached, count)] = true
		}
	}
	v.Counters.Wrong = len(wrong)
	for what := range wrong {
		v.differences = append(v.differences, what)
	}
	return nil
}

// spoilCounter sets a counter back to an old value, as a negative control.
func (r *run) spoilCounter(e *evidence) {
	r.lies(e, []string{"HSET", counterPrefix + "0", counterField, "1"})
}
