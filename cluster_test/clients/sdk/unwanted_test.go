package sdk_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// A crontab starts long work by a URL, and does not wait for the answer.
func TestDrain_FinishesAGetThatWritesAndNamesOneThatItLeaves(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const steps, stepEvery = 40, 150 * time.Millisecond
	for name, c := range map[string]struct {
		statement        string
		hasContext       bool
		writesBackground bool
		wantCode         int
	}{
		"it writes with its context":      {statement: "INSERT INTO t VALUES (?, '')", hasContext: true},
		"it writes without a context":     {statement: "INSERT INTO t VALUES (?, '')"},
		"it began a long write before":    {statement: "INSERT INTO t SELECT n, '' FROM (SELECT ? AS n) step WHERE SLEEP(IF(n = 0, 5, 0)) = 0"},
		"it only reads":                   {statement: "SELECT ?", hasContext: true, wantCode: client.ExitLeftovers},
		"it reads, and other work writes": {statement: "SELECT ?", writesBackground: true, wantCode: client.ExitLeftovers},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDBWorld(t)
			began := make(chan struct{})
			server := httptest.NewServer(w.app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				close(began)
				ctx := context.Background()
				if c.hasContext {
					ctx = context.WithoutCancel(r.Context())
				}

				// Those that only read go on for as long as the pool lets them, as a hung handler would.
				for step := 0; step < steps || c.wantCode != 0; step++ {
					if _, err := w.db.ExecContext(ctx, c.statement, step); err != nil {
						return
					}
					time.Sleep(stepEvery)
				}
			})))
			t.Cleanup(server.Close)
			if c.writesBackground {
				go func() { // it ends when the drain closes the pool
					for err := error(nil); err == nil; time.Sleep(stepEvery) {
						_, err = w.db.Exec("REPLACE INTO t VALUES (1, '')")
					}
				}()
			}
			id, code := w.serve()

			caller, err := net.Dial("tcp", server.Listener.Addr().String())
			must(t, err)
			fmt.Fprint(caller, "GET /cron HTTP/1.1\r\nHost: a\r\n\r\n")
			<-began
			must(t, caller.Close())
			w.cluster.Drain(id)

			if got := exitCode(t, code); got != c.wantCode {
				t.Errorf("got the exit code %d, want %d", got, c.wantCode)
			}
			why := w.cluster.Status(id).Why
			if isNamed := why != nil && strings.Contains(fmt.Sprint(why.Children), "GET /cron"); isNamed != (c.wantCode != 0) {
				t.Errorf("the instance's record says %+v, want it to name the request only if that was left behind", why)
			}
			if got := w.rows("TRUE"); c.wantCode == 0 && got != steps {
				t.Errorf("the handler has done %d steps, want %d", got, steps)
			}
		})
	}
}
