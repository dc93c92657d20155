package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// story is a server that gives a list of answers in order, and then repeats the last one.
type story struct {
	*httptest.Server
	mu      sync.Mutex
	answers map[string][]any
	asked   []string
	act     func(s *story, ask string) // called with the lock held
}

func newStory(t *testing.T, answers map[string][]any) *story {
	t.Helper()
	s := &story{answers: answers}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *story) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	ask := r.Method + " " + r.URL.Path
	if r.Method != http.MethodGet {
		s.asked = append(s.asked, strings.TrimSpace(strings.Join([]string{ask, r.Header.Get(api.HeaderIfMatch), string(body)}, " ")))
	}
	if s.act != nil {
		s.act(s, ask)
	}
	answers := s.answers[ask]
	if len(answers) == 0 {
		answers = []any{api.Problem{Code: api.CodeNotFound, Detail: "no such path: " + ask}}
	} else if len(answers) > 1 {
		s.answers[ask] = answers[1:]
	}
	status := http.StatusOK
	if problem, refused := answers[0].(api.Problem); refused {
		status = api.Meanings[problem.Code].Status
	}
	w.Header().Set("Content-Type", api.ContentJSON)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answers[0])
}

func (s *story) heard() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.asked)
}

var clockTimes = regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d  `)

// tell runs the program against the story, and returns its output without times.
func (s *story) tell(args ...string) (out, complaints string, code int) {
	var printed, said bytes.Buffer
	c := &cli{getenv: func(name string) string { return map[string]string{client.EnvAddrs: s.URL}[name] }, out: &printed, err: &said}
	code = c.run(args)
	return clockTimes.ReplaceAllString(printed.String(), ""), said.String(), code
}

func TestServiceSet_SendsWhatWasGivenAndNothingElse(t *testing.T) {
	pool.Parallel(t)
	for line, want := range map[string]string{
		"service freeze orders --reason move":                        `{"freeze":true,"reason":"move"}`,
		"service set orders --min-available 50% --depends-on=":       `{"depends_on":[],"min_available_percent":50}`,
		"service set orders --min-ready 0s --no-cleanup":             `{"cleanup":null,"min_ready_ms":0}`,
		"service set orders --cleanup-delay 1m --max-unavailable 2":  `{"cleanup":{"delay_ms":60000},"max_unavailable":2}`,
		"service set orders --replicas 0 --read-only=false --freeze": `{"freeze":true,"read_only":false,"replicas":0}`,
	} {
		s := newStory(t, map[string][]any{"GET /v1/services/orders": {ordersService}, "PATCH /v1/services/orders": {api.ServiceVersion{Version: 5}}})
		_, said, code := s.tell(strings.Fields(line)...)
		if asked := s.heard(); code != 0 || len(asked) != 1 || asked[0] != "PATCH /v1/services/orders  "+want {
			t.Errorf("%s: %d %s\n%q\nwant %s", line, code, said, asked, want)
		}
	}
}

func instanceIs(index uint64, state, phase string, change ...func(*api.Instance)) api.Instance {
	i := api.Instance{ID: "i-1", Service: "orders", Name: "web-1", Phase: phase, Index: index, InstanceStatus: api.InstanceStatus{State: state}}
	for _, c := range change {
		c(&i)
	}
	return i
}

func TestDrain_WaitTellsEachStepAndHowItEnded(t *testing.T) {
	pool.Parallel(t)
	behind := func(i *api.Instance) {
		i.Position, i.Why = 1, &api.Why{Children: []api.Why{{Text: "it waits."}}}
	}
	busy := func(i *api.Instance) { i.Counters = map[string]uint64{"in_flight": 2} }
	queued := instanceIs(1, "queued", "", behind)
	for name, told := range map[string]struct {
		args []string
		then []any
		code int
		last string
	}{
		"left":    {nil, []any{instanceIs(2, "draining", "lameduck"), instanceIs(3, "draining", "reject", busy), instanceIs(4, "drained", "close"), instanceIs(5, "left", "leave")}, 0, "orders/web-1 has left"},
		"forced":  {nil, []any{instanceIs(3, "draining", "reject"), instanceIs(5, "forced", "reject")}, exitLost, "orders/web-1 was forced to stop (phase reject)"},
		"lost":    {nil, []any{instanceIs(5, "lost", "")}, exitLost, "orders/web-1 is lost"},
		"undone":  {nil, []any{instanceIs(5, "ready", "")}, exitUndone, "orders/web-1 is ready"},
		"granted": {[]string{"--wait=granted"}, []any{instanceIs(3, "draining", "lameduck"), instanceIs(5, "lost", "")}, 0, "orders/web-1 is draining (phase lameduck)"},
		"late":    {[]string{"--within", "3s"}, nil, exitNotInTime, "orders/web-1 is queued, number 1 in the queue, it waits."},
	} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			s := newStory(t, map[string][]any{"POST /v1/instances/i-1/drain": {queued.InstanceStatus}, "GET /v1/instances/i-1": append([]any{queued, queued}, told.then...)})
			out, said, code := s.tell(append([]string{"instance", "drain", "i-1", "--wait", "--within", "20s"}, told.args...)...)
			lines := strings.Split(strings.TrimSpace(out), "\n")
			if code != told.code || lines[len(lines)-1] != told.last {
				t.Errorf("%d\n%s%s", code, out, said)
			}
			if strings.Count(out, "is queued") != 1 {
				t.Errorf("what had not changed was told again:\n%s", out)
			}
			if (code != 0) != (strings.Count(said, "quiesce: ") == 1) {
				t.Errorf("%q", said)
			}
		})
	}
}

func TestFollow_SilentClusterIsWaitedForOnceItHasAnswered(t *testing.T) {
	pool.Parallel(t)
	const timeout = 2 * time.Second // long enough for one answer on a busy machine
	away := api.Problem{Code: api.CodeNoLeader, Detail: "there is no leader"}
	status := api.InstanceStatus{State: "draining"}
	s := newStory(t, map[string][]any{"POST /v1/instances/i-1/drain": {status}, "GET /v1/instances/i-1": {instanceIs(1, "draining", ""), away, instanceIs(2, "left", "")}})
	var refusedSince time.Time
	s.act = func(s *story, ask string) {
		if _, refused := s.answers[ask][0].(api.Problem); !refused {
			return
		}
		if refusedSince.IsZero() {
			refusedSince = time.Now()
		}
		if time.Since(refusedSince) < 2*timeout { // so that all attempts of one call are refused
			s.answers[ask] = slices.Insert(s.answers[ask], 0, any(away))
		}
	}
	out, said, code := s.tell("instance", "drain", "i-1", "--wait", "--timeout", timeout.String())
	if code != 0 || !strings.Contains(out, "left") || !strings.Contains(said, "retrying") || !strings.Contains(said, "answers again") {
		t.Errorf("%d\n%s%s", code, out, said)
	}
	s = newStory(t, map[string][]any{"POST /v1/instances/i-1/drain": {status}, "GET /v1/instances/i-1": {away}})
	if out, said, code = s.tell("instance", "drain", "i-1", "--wait", "--timeout", timeout.String()); code != exitUnknown { // the drain has begun
		t.Errorf("%d\n%s%s", code, out, said)
	}
}

func rolloutIs(index uint64, state, stage string, done int, targets ...string) api.Rollout {
	p := api.Rollout{ID: 7, State: state, Stage: stage, Done: done, Total: 2, Index: index, RolloutRules: api.RolloutRules{Intent: "restart", Services: []string{"orders"}},
		Steps: []api.RolloutStep{{Service: "orders", State: "running", Canary: 1}}}
	for i, target := range targets {
		p.Steps[0].Targets = append(p.Steps[0].Targets, api.RolloutTarget{ID: fmt.Sprint("i-", i), Name: fmt.Sprint("web-", i), State: target})
	}
	return p
}

func TestRolloutWatch_TellsEachStepAndHowItEnded(t *testing.T) {
	pool.Parallel(t)
	failed := rolloutIs(9, "failed", "", 1, "done", "failed")
	failed.Why, failed.Failures, failed.Steps[0].Targets[1].Why = "web-1 was lost", 1, "lost in flush"
	for name, told := range map[string]struct {
		rollouts []any
		code     int
		out      string
		within   string
	}{
		"succeeded": {[]any{rolloutIs(1, "running", "canary", 0, "queued", "pending"), rolloutIs(2, "running", "canary", 0, "draining", "pending"), rolloutIs(3, "running", "waves", 1, "done", "draining"), rolloutIs(4, "succeeded", "", 2, "done", "done")}, 0,
			`orders/web-0 is queued
rollout 7 is running, canary of orders, 0 of 2 done
orders/web-0 is draining
rollout 7 is running, canary of orders, 0 of 2 done
orders/web-0 is done
orders/web-1 is draining
rollout 7 is running, draining the instances of orders, 1 of 2 done
orders/web-1 is done
rollout 7 has succeeded, 2 of 2 done
`, "20s"},
		"failed":    {[]any{failed}, exitFailed, "orders/web-0 is done\norders/web-1 has failed: lost in flush\nrollout 7 has failed, 1 of 2 done, 1 failed: web-1 was lost\n", "20s"},
		"cancelled": {[]any{rolloutIs(9, "cancelled", "", 1, "done", "undone")}, exitUndone, "orders/web-0 is done\norders/web-1 is undone\nrollout 7 is cancelled, 1 of 2 done\n", "20s"},
		"endless":   {[]any{rolloutIs(9, "paused", "waves", 1)}, exitNotInTime, "rollout 7 is paused, draining the instances of orders, 1 of 2 done\n", "3s"},
	} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			s := newStory(t, map[string][]any{"GET /v1/rollouts/7": told.rollouts})
			out, said, code := s.tell("rollout", "watch", "7", "--within", told.within)
			if out != told.out || code != told.code {
				t.Errorf("%d\n%s%s", code, out, said)
			}
			if code != 0 && !strings.Contains(said, "quiesce: rollout 7 ") {
				t.Errorf("%q", said)
			}
		})
	}
}

// observedRollout returns a rollout that observes its canary until it is told to continue or fail.
func observedRollout(t *testing.T, over bool) *story {
	now := rolloutIs(5, "running", "observing", 1, "done", "pending")
	now.ObserveRemainingMs = 60_000
	s := newStory(t, map[string][]any{"POST /v1/rollouts": {api.RolloutStatus{ID: 7}}, "GET /v1/rollouts/7": {now}, "POST /v1/rollouts/7/cancel": {nil}, "POST /v1/rollouts/7/resume": {nil}})
	questions := 0
	s.act = func(s *story, ask string) {
		switch ask {
		case "GET /v1/rollouts/7":
			if questions++; questions == 5 && over {
				paused := rolloutIs(6, "paused", "waves", 1, "done", "pending")
				paused.PausedAfterCanary = true
				s.answers[ask] = []any{paused}
			}
		case "POST /v1/rollouts/7/cancel":
			s.answers["GET /v1/rollouts/7"] = []any{rolloutIs(7, "failed", "", 1)}
		case "POST /v1/rollouts/7/resume":
			s.answers["GET /v1/rollouts/7"] = []any{rolloutIs(7, "succeeded", "", 2)}
		}
	}
	return s
}

func newChecked(s *story, check string, more ...string) (out, said string, code int) {
	return s.tell(append([]string{"rollout", "new", "--service", "orders", "--canary", "1", "--observe", "1m", "--check", check, "--check-every", "1s"}, more...)...)
}

func TestRolloutCheck_FailureEndsTheRollout(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	s := observedRollout(t, false)
	out, said, code := newChecked(s, `echo "$QUIESCE_ROLLOUT $QUIESCE_ROLLOUT_SERVICE is bad"; exit 3`, "--within", "20s")
	if code != exitFailed || !strings.Contains(said, "  | 7 orders is bad\n") || !strings.Contains(said, "exit status 3") {
		t.Errorf("%d\n%s%s", code, out, said)
	}
	asked := s.heard()
	if len(asked) != 2 || !strings.Contains(asked[0], `"pause_after_canary":true`) || !strings.Contains(asked[0], `"start":true`) ||
		!strings.Contains(asked[1], "cancel") || !strings.Contains(asked[1], `"failed":true`) {
		t.Errorf("%q", asked)
	}
}

func TestRolloutCheck_ThatHangsHasFailedAndIsKilledWithWhatItStarted(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	s := observedRollout(t, false)
	started := filepath.Join(t.TempDir(), "started")
	_, said, code := newChecked(s, "sleep 600 & echo $! >"+started+"; sleep 600", "--check-timeout", "5s", "--within", "30s")
	if code != exitFailed || !strings.Contains(said, "it took longer than 5s") {
		t.Errorf("%d: %s", code, said)
	}
	text, err := os.ReadFile(started)
	if err != nil {
		t.Fatal(err)
	}
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	harness.Until(t, "its end", func() bool { return !alive(pid) })
}

func TestRolloutCheck_RolloutGoesOnWhenObservedAndChecked(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	s := observedRollout(t, true)
	ran := filepath.Join(t.TempDir(), "ran")
	_, said, code := newChecked(s, "echo >>"+ran, "--within", "20s")
	asked := s.heard()
	if code != 0 || len(asked) != 2 || !strings.Contains(asked[1], "POST /v1/rollouts/7/resume") {
		t.Errorf("%d: %s: %q", code, said, asked)
	}
	text, err := os.ReadFile(ran)
	if err != nil || len(text) < 2 { // one check during the observation, and one at its end
		t.Errorf("%d checks: %v", len(text), err)
	}
}

func TestRolloutCheck_PersonDecidesWhoAskedForThePause(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	s := observedRollout(t, true)
	_, said, code := newChecked(s, "true", "--pause-after-canary", "--within", "6s")
	if asked := s.heard(); code != exitNotInTime || len(asked) != 1 {
		t.Errorf("%d: %s: %q", code, said, asked)
	}
}

// An operator pauses the rollout while its canary is observed, or in a later wave. Checks that pass must not resume it.
func TestRolloutCheck_DoesNotEndThePauseOfAPerson(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for _, paused := range []api.Rollout{rolloutIs(6, "paused", "observing", 1, "done", "pending"), rolloutIs(6, "paused", "waves", 1, "done", "draining", "pending")} {
		s := observedRollout(t, false)
		s.answers["GET /v1/rollouts/7"] = append(s.answers["GET /v1/rollouts/7"], paused)
		_, said, code := newChecked(s, "true", "--within", "3s")
		if asked := s.heard(); code != exitNotInTime || len(asked) != 1 || !strings.Contains(said, "waits after its canary") {
			t.Errorf("%d: %s: %q", code, said, asked)
		}
	}
}

func TestRolloutPicture_FitsTheScreenAndShowsWhatMoves(t *testing.T) {
	pool.Parallel(t)
	var states []string
	for i := range 100 {
		states = append(states, []string{"done", "draining", "pending", "waiting"}[i%4])
	}
	p := rolloutIs(1, "running", "waves", 25, states...)
	for _, height := range []int{4, 10, 24} {
		lines := rolloutPicture(p, 60, height)
		if len(lines) > height {
			t.Errorf("%d lines of %d", len(lines), height)
		}
	}
	lines := rolloutPicture(p, 60, 10)
	if want := "  1. [#####>>>>>>>>>>.....] 25/100  orders  running"; lines[2] != want {
		t.Errorf("%q", lines[2])
	}
	if want := "    orders/web-1 is draining"; lines[3] != want {
		t.Errorf("%q", lines[3])
	}
	if want := "    and 44 more"; lines[9] != want {
		t.Errorf("%q", lines[9])
	}
}

func TestScreen_DrawsInPlaceWithinItsSize(t *testing.T) {
	pool.Parallel(t)
	var out strings.Builder
	s := &screen{out: &out, size: func() (int, int) { return 21, 4 }}
	for _, lines := range [][]string{{"one", "two"}, {strings.Repeat("x", 50), "b", "c", "d", "e"}, {"last"}} {
		if err := s.draw(lines); err != nil {
			t.Fatal(err)
		}
	}
	s.above("said\n")
	want := "\r\x1b[Jone\ntwo\n" + "\x1b[2A\r\x1b[J" + strings.Repeat("x", 19) + "…\nb\nc\n" + "\x1b[3A\r\x1b[Jlast\n" + "\x1b[1A\r\x1b[Jsaid\nlast\n"
	if out.String() != want {
		t.Errorf("%q", out.String())
	}
}

func TestTail_KeepsTheEnd(t *testing.T) {
	pool.Parallel(t)
	end := &tail{max: 5}
	for _, text := range []string{"ab", "cde", "f", "0123456789", "x"} {
		if n, err := end.Write([]byte(text)); n != len(text) || err != nil {
			t.Errorf("%d %v", n, err)
		}
	}
	if end.String() != "6789x" {
		t.Errorf("%q", end.String())
	}
}
