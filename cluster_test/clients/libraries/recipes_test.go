package libraries

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	tables "github.com/quiescehq/quiesce/internal/backend/mysql"
)

const (
	outboxExample = "examples/frameworks/outbox"
	cronExample   = "examples/frameworks/cron"
)

func TestOutboxPage_ShowsTheCodeOfItsExample(t *testing.T) {
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(checks.Source(t, "docs/outbox.md"), -1)
	if len(blocks) == 0 {
		t.Error("the page has no Go")
	}
	for _, block := range blocks {
		if !strings.Contains(checks.Source(t, outboxExample+"/main.go"), block[1]) {
			t.Errorf("the page has code that is not in %s:\n%s", outboxExample, block[1])
		}
	}
}

func TestOutboxExample_DeliversItsChangesAndCommitsNoneWithoutItsEvent(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.exec("CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(10) NOT NULL)")
	w.exec("INSERT INTO orders VALUES (1, 'new'), (2, 'new')")
	for _, statement := range tables.OutboxTables {
		w.exec(statement)
	}
	nodes := harness.Start(t, harness.Options{Nodes: 1, MySQL: w.dsn, Outbox: w.dsn, Redis: w.server.Addr})
	nodes.Shell().Must(t, "quiesce cache add order --table orders --key 'order:{id}' --way outbox")
	shop := w.start(harness.Build(t, "", outboxExample), nodes.Env()...)

	steps := []struct{ action, status string }{{"pay", "paid"}, {"send", "sent"}}
	for _, step := range steps {
		_, err := shop.send(http.MethodPost, "/orders/1/"+step.action)
		must(t, err)
		must(t, nodes.WaitCache("order", patient))
		if got := w.redis.Get(t.Context(), "order:1").Val(); !strings.Contains(got, step.status) {
			t.Errorf("after %s, the cache has %s, want the status %s", step.action, got, step.status)
		}
	}

	w.exec("DROP TABLE quiesce_outbox")
	for _, step := range steps {
		_, err := shop.send(http.MethodPost, "/orders/2/"+step.action)
		if err == nil || w.number("SELECT COUNT(*) FROM orders WHERE id = 2 AND status = 'new'") != 1 {
			t.Errorf("without the outbox table, %s has changed the row, or hidden the error: %v", step.action, err)
		}
	}
}

// runsOf returns the scheduled times of the runs that an instance of the example has done.
func runsOf(s *service) (due []time.Time) {
	for _, match := range regexp.MustCompile(`writing the report for (\S+)`).FindAllStringSubmatch(s.Output(), -1) {
		at, err := time.Parse(time.RFC3339, match[1])
		must(s.t, err)
		due = append(due, at)
	}
	return due
}

func lastSuccessOf(s *service) int64 {
	metrics, err := s.send(http.MethodGet, "/metrics")
	must(s.t, err)
	match := regexp.MustCompile(`\nquiesce_app_job_last_success_timestamp_seconds\{name="shop/report"\} (\S+)`).FindStringSubmatch(metrics)
	if match == nil {
		s.t.Fatalf("the metric is missing:\n%s", metrics)
	}
	seconds, err := strconv.ParseFloat(match[1], 64)
	must(s.t, err)
	return int64(seconds)
}

func TestCronExample_RefusesAnIntervalWhoseTimesDifferBetweenInstances(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	nodes := harness.Start(t, harness.Options{Nodes: 1})
	variables := append(nodes.Env(), "SCHEDULE=@every 5s", "ADDR="+harness.FreeAddr(t))
	shop := harness.Exec(t, harness.Build(t, "", cronExample), filepath.Join(t.TempDir(), "log"), variables)
	if code := shop.Wait(t, patient); code != 1 || !strings.Contains(shop.Output(), "fixed times") {
		t.Errorf("the exit code is %d, want 1 and the advice to use fixed times:\n%s", code, shop.Output())
	}
}

// The instances are stopped one by one. The second and the third have to wait for the disruption budget first, and serve meanwhile.
func TestCronExample_DoesEachRunOnceAndNoneAfterSIGTERM(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := harness.Start(t, harness.Options{Nodes: 1})
	program := harness.Build(t, "", cronExample)
	var instances []*service
	for i := range 3 {
		instances = append(instances, w.start(program, append(nodes.Env(), "SCHEDULE=* * * * * *", fmt.Sprint("QUIESCE_INSTANCE=shop-", i))...))
	}
	lateness := harness.Lateness(t)
	began := time.Now()

	for i, s := range instances {
		since := time.Now().Unix()
		harness.Until(t, "a few more runs", func() bool {
			var latest int64
			for _, running := range instances[i:] {
				latest = max(latest, lastSuccessOf(running))
			}
			return latest > since+2
		})

		must(t, s.Signal(syscall.SIGTERM))
		s.AwaitOutput(t, "stopping")
		stoppedAt := time.Now()
		if code := s.Wait(t, patient); code != client.ExitClean {
			t.Errorf("instance %d has the exit code %d", i, code)
		}
		for _, due := range runsOf(s) {
			if due.After(stoppedAt) {
				t.Errorf("instance %d has done the run for %s, after its SIGTERM at %s", i, due, stoppedAt.UTC())
			}
		}
	}

	runs, last := map[int64]int{}, int64(0)
	for _, s := range instances {
		for _, due := range runsOf(s) {
			runs[due.Unix()]++
			last = max(last, due.Unix())
		}
	}
	schedulersMaySkip := lateness() > 500*time.Millisecond
	for due := began.Unix() + 1; due <= last; due++ {
		if runs[due] > 1 || (runs[due] == 0 && !schedulersMaySkip) {
			t.Errorf("the run for %s has happened %d times", time.Unix(due, 0).UTC(), runs[due])
		}
	}
}

func TestCronExample_ServesDuringItsRunInARolloutAndEndsItInTimeAfterSIGTERM(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := harness.Start(t, harness.Options{Nodes: 1})
	nodes.Shell().Must(t, "quiesce service set shop --min-ready 1s")
	program := harness.Build(t, "", cronExample)
	startRun := func(takes string) *service {
		s := w.start(program, append(nodes.Env(), "SCHEDULE=*/3 * * * * *", "QUIESCE_GRACE=5s", "REPORT_TAKES="+takes)...)
		s.AwaitOutput(t, "writing the report")
		return s
	}

	// A run takes longer than the whole grace.
	former := startRun("7s")
	rollout := nodes.Shell().Start(t, "quiesce rollout new --service shop --start --watch")
	rollout.AwaitOutput(t, "waits for the job shop/report, which has run since")
	nodes.Shell().Run(t, "quiesce why shop").Want(t, 0, "waits for the job shop/report")
	for isRunning := true; isRunning; time.Sleep(100 * time.Millisecond) {
		_, err := former.send(http.MethodGet, "/readyz")
		if isRunning = !strings.Contains(former.Output(), "finished the report"); isRunning && err != nil {
			t.Fatalf("during its run, the probe gets %v", err)
		}
	}
	code := former.Wait(t, patient)
	if begun, finished := len(runsOf(former)), strings.Count(former.Output(), "finished the report"); code != client.ExitClean || finished != begun {
		t.Errorf("the instance has finished %d of %d runs, and has the exit code %d", finished, begun, code)
	}

	next := startRun("1h")
	if code := rollout.Wait(t, patient); code != 0 {
		t.Errorf("the rollout has the exit code %d", code)
	}
	next.stop(client.ExitLeftovers)
	if output := next.Output(); !strings.Contains(output, "its last run was not finished") || strings.Contains(output, "still running") {
		t.Error("want the run to have returned in time, and to count as unfinished")
	}
}

// zoneFile returns the path of a time zone that is UTC until a change, and then has an offset. RFC 8536 has the format.
func zoneFile(t *testing.T, change time.Time, offsetSeconds int32) string {
	data := append([]byte("TZif"), make([]byte, 16)...)
	counts := [6]int32{3: 1, 4: 2, 5: 2} // of changes, offsets, and bytes of names
	for _, part := range []any{counts, int32(change.Unix()), byte(1), [6]byte{}, offsetSeconds, [2]byte{}, []byte("X\x00")} {
		var err error
		data, err = binary.Append(data, binary.BigEndian, part)
		must(t, err)
	}

	path := filepath.Join(t.TempDir(), "zone")
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

// The clocks of these zones change by four seconds, so that the test need not wait for an hour.
func TestCronExample_RunsOnceWhenClocksChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := harness.Start(t, harness.Options{Nodes: 1})
	program := harness.Build(t, "", cronExample)

	// Both instances take locks of the same job, so their runs are due at different times.
	start := time.Now().UTC().Truncate(time.Second)
	change := start.Add(15 * time.Second)
	startWith := func(offsetSeconds int32, shown time.Time) *service {
		return w.start(program, append(nodes.Env(), "TZ="+zoneFile(t, change, offsetSeconds), "SCHEDULE="+shown.Format("5 4 15 * * *"))...)
	}
	repeated := change.Add(-2 * time.Second)
	due := map[*service]time.Time{startWith(-4, repeated): repeated, startWith(4, change.Add(2*time.Second)): change}
	if time.Now().After(repeated) {
		t.Skip("the instances have started too late for the change")
	}

	time.Sleep(time.Until(change.Add(4 * time.Second))) // by then, a second run would have begun
	for s, want := range due {
		s.AwaitOutput(t, "writing the report")
		if got := runsOf(s); len(got) != 1 || !got[0].Equal(want) {
			t.Errorf("got runs at %v, want one at %s", got, want)
		}
	}
}
