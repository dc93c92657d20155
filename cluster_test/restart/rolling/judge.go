package rolling

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"slices"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const sampleEvery = 25 * time.Millisecond

// sample reads the state of the service until ctx ends, and counts violations of the budget. Its results may be read
// only after it has returned.
func (r *run) sample(ctx context.Context) {
	caller := r.c.Caller()
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	for {
		var s api.Service
		answer, err := caller.Do(ctx, harness.Request{Method: http.MethodGet, Path: "/v1/services/" + service})
		if err == nil && answer.Into(&s) == nil {
			r.report.Samples++
			if why := overspentNow(s); why != "" {
				r.report.BudgetViolations++
				r.odd = append(r.odd[:min(len(r.odd), complainMax)], why)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// overspentNow checks a sample twice: by the cluster's own count, and by the states of the instances. It describes a
// violation, and returns "" if there is none.
func overspentNow(s api.Service) string {
	away := s.Live[api.StateDraining] + s.Live[api.StateDrained] + s.Live[api.StatePaused]
	serving := s.Live[api.StateReady] + s.Live[api.StateQueued]
	if s.Unavailable > 1 || s.Available < appsCount-1 || away > 1 || serving < appsCount-1 {
		return fmt.Sprintf("%d available, %d not, instances %v", s.Available, s.Unavailable, s.Live)
	}
	return ""
}

// judge compares what the clients observed with the database and with the cluster's history, and completes the report.
func (r *run) judge() {
	r.t.Helper()
	c := r.load.tally.Counts()
	took := time.Since(r.began)
	out := &r.report
	out.Requests, out.Cut, out.Refused, out.Failed, out.TimedOut, out.Gated = c.OK+c.Failed, c.Cut, c.Refused, c.Failed, c.Timed, c.Gated
	out.Seconds, out.LeastReady = took.Round(time.Millisecond).Seconds(), r.balancer.LeastReady()
	for _, text := range r.load.tally.Odd() {
		r.t.Logf("odd: %s", text)
	}
	r.judgeLedger()
	r.judgeLog(service, r.report.Rounds*appsCount)
	if r.report.Slow > 0 {
		r.judgeLog(slowService, r.report.Slow/slowKinds)
	}
	for _, why := range r.odd {
		r.t.Logf("over budget: %s", why)
	}
	r.check(c.Cut+c.Refused+c.Failed+c.Timed == 0, "no request is cut, refused, late or failed: %v", c)
	r.check(out.Cancelled == 0, "no drain cancels a request: %d", out.Cancelled)
	r.check(out.Duplicated == 0 && out.Lost == 0, "every acknowledged request is committed once: %d lost, %d twice", out.Lost, out.Duplicated)
	r.check(out.BudgetViolations == 0, "the budget is kept: %d violations", out.BudgetViolations)
	r.check(out.LeastReady >= appsCount-1, "the balancer has somebody to send to: at least %d instances were ready", out.LeastReady)
	r.check(out.Requests >= uint64(requestsMin*out.Rounds), "there was a load: %d requests in %d rounds", out.Requests, out.Rounds)
	r.check(out.Samples >= samplesMin*out.Rounds, "the budget was looked at: %d samples in %d rounds", out.Samples, out.Rounds)
	r.check(out.Control.Cut+out.Control.Refused > 0, "a naive stop is seen to lose requests: %+v", out.Control)
	r.c.AwaitSameState()
	out.OK = r.wrong == 0
}

func (r *run) check(ok bool, format string, a ...any) {
	r.t.Helper()
	if !ok {
		r.complain("not so: "+format, a...)
	}
}

// judgeLedger compares the answers that clients got with the database: each request must have one row in the ledger and
// one order.
func (r *run) judgeLedger() {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	db, err := sql.Open("mysql", r.servers.MySQLDSN)
	if err != nil {
		r.t.Fatal(err)
	}
	defer db.Close()
	committed := r.orders(ctx, db, "SELECT l.request_id, o.id FROM ledger l JOIN orders o ON o.id = l.order_id AND o.note = l.request_id")
	r.report.Duplicated = len(r.load.double) + len(r.orders(ctx, db, "SELECT note, COUNT(*) FROM orders GROUP BY note HAVING COUNT(*) > 1"))
	for id, order := range r.load.acked {
		if committed[id] != order {
			r.report.Lost++
		}
	}
	for id := range committed {
		if _, acked := r.load.acked[id]; !acked && !slices.Contains(r.load.unsure, id) {
			r.complain("%s was committed, and nobody was told", id)
		}
	}
}

// orders runs a query that returns request IDs, each with a number.
func (r *run) orders(ctx context.Context, db *sql.DB, query string) map[string]int64 {
	r.t.Helper()
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		r.t.Fatal(err)
	}
	defer rows.Close()
	out := map[string]int64{}
	for rows.Next() {
		var id string
		var n int64
		if err := rows.Scan(&id, &n); err != nil {
			r.t.Fatal(err)
		}
		out[id] = n
	}
	if err := rows.Err(); err != nil {
		r.t.Fatal(err)
	}
	return out
}

// judgeLog checks the budget by the histories of all instances of a service. They must contain the wanted number of
// grants.
func (r *run) judgeLog(service string, want int) {
	r.t.Helper()
	s := r.service(service)
	lives, err := Lives(r.c, service)
	if err != nil {
		r.t.Fatal(err)
	}
	grants, wrong := Overspent(lives, s)
	for _, why := range wrong {
		r.complain("%s", why)
	}
	for _, life := range lives {
		r.report.Cancelled += int(life.Counters["cancelled"])
	}
	r.report.Grants += grants
	r.report.BudgetViolations += len(wrong)
	if d := s.Drains; d.OverBudget+d.Forced+d.Lost != 0 || int(d.Grants) != grants || grants != want {
		r.complain("the service's record is %+v, and its instances tell of %d grants", d, grants)
	}
}
