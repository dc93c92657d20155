package libraries

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/cronquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestSchedule_RunThatFailsOrHangsIsNamedUntilTheNextSuccess(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	notices := &logText{}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(notices, r.Body) }))
	t.Cleanup(hook.Close)
	nodes := harness.Start(t, harness.Options{Settings: map[string]string{"webhooks": `[{url: "` + hook.URL + `"}]`}})
	awaitWhy := func(code int, parts ...string) {
		t.Helper()
		harness.Eventually(t, patient, "the verdict of why", func() error {
			return nodes.Shell().Run(t, "quiesce why --check").Check(code, append(parts, "!secret")...)
		})
	}

	var behaviour atomic.Value
	start := func(name, line string) *client.App {
		app, err := client.Join("shop", client.With(nodes.Config()), client.Name(name), client.Signals(nil), client.LameDuck(0),
			client.Logger(slog.New(slog.DiscardHandler)))
		must(t, err)
		t.Cleanup(app.Close)
		must(t, cronquiesce.Schedule(app, "shop/report", line, func(context.Context, time.Time) error {
			switch behaviour.Load() {
			case "fails":
				return errors.New("a secret")
			case "panics":
				panic("a secret")
			case "hangs":
				<-t.Context().Done()
			}
			return nil
		}))
		return app
	}

	behaviour.Store("fails")
	first := start("first", "* * * * * *")
	awaitWhy(65, "The job shop/report of shop", "has failed on shop/first")
	awaitText(t, notices.String, `"kind":"job_failed","state":"firing"`)

	// The failure outlasts both its instance and the leader, because another instance has the job.
	idle := start("idle", "@yearly")
	time.Sleep(10 * time.Second) // for its keepalives
	first.Shutdown(t.Context())
	nodes.Leader().Kill()
	awaitWhy(65, "has failed on shop/first")

	behaviour.Store("succeeds")
	busy := start("busy", "* * * * * *")
	awaitText(t, notices.String, `"kind":"job_failed","state":"resolved"`)
	for _, step := range []struct{ behaviour, want string }{{"panics", "has failed on shop/busy"}, {"succeeds", "!The job"}, {"hangs", "still running on shop/busy"}} {
		behaviour.Store(step.behaviour)
		awaitWhy(65, step.want) // one node is still down
	}

	idle.Close()
	busy.Close()
	awaitWhy(65, "!The job")
	if strings.Contains(notices.String(), "secret") {
		t.Errorf("the text of an error has reached the webhook: %s", notices)
	}
}

func TestCronExample_SharesItsRunsWithTheLastRelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := harness.Start(t, harness.Options{Nodes: 1})
	var instances []*service
	for i, sources := range []string{"", harness.Checkout(t, harness.LastRelease)} {
		variables := append(nodes.Env(), "SCHEDULE=CRON_TZ=Asia/Tokyo * * * * * *", fmt.Sprint("QUIESCE_INSTANCE=shop-", i))
		instances = append(instances, w.start(harness.Build(t, sources, cronExample), variables...))
	}

	both := time.Now()
	harness.Until(t, "ten seconds with both", func() bool { return max(lastSuccessOf(instances[0]), lastSuccessOf(instances[1])) > both.Unix()+10 })
	isDone := map[time.Time]bool{}
	for _, s := range instances {
		for _, due := range runsOf(s) {
			if isDone[due] {
				t.Errorf("the run for %s has happened twice", due)
			}
			isDone[due] = true
		}
	}
}
