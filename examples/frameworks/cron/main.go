// Cron is a service with a nightly job. However many instances run, each night's run happens on one of them, and never on one that is
// stopping. docs/jobs.md explains it.
package main

import (
	"cmp"
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/cronquiesce"
)

func main() {
	app, err := client.Join("shop", client.FromEnv()) // QUIESCE_ADDRS, QUIESCE_GRACE and others
	if err != nil {
		log.Fatal(err)
	}
	nightly := cmp.Or(os.Getenv("SCHEDULE"), "CRON_TZ=UTC 0 30 2 * * *") // the first field has the seconds
	if err := cronquiesce.Schedule(app, "shop/report", nightly, writeReport); err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("GET /readyz", app.Readiness())
	mux.Handle("GET /metrics", app.Metrics())
	os.Exit(app.Run(&http.Server{Addr: cmp.Or(os.Getenv("ADDR"), ":8080"), Handler: app.Handler(mux)}))
}

// writeReport stands for your own job. It takes as long as REPORT_TAKES says.
func writeReport(ctx context.Context, due time.Time) error {
	takes, err := time.ParseDuration(cmp.Or(os.Getenv("REPORT_TAKES"), "0s"))
	if err != nil {
		return err
	}

	log.Printf("writing the report for %s", due.Format(time.RFC3339))
	select {
	case <-time.After(takes):
		log.Printf("finished the report for %s", due.Format(time.RFC3339))
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
