package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

var ordersService = api.Service{Name: "orders", Version: 3, MaxUnavailablePercent: 25, MinReadyMs: 10_000, RestartWaitMs: 120_000, LostWaitMs: 60_000,
	DependsOn: []string{"stock"}, Freeze: true, ReadOnly: true, Expected: 8, Available: 6, Unavailable: 2, Room: 0, Queued: 1,
	Live:    map[string]int{"ready": 6, "queued": 1, "draining": 1},
	Cleanup: &api.ServiceCleanup{Target: "cache", Patterns: []string{"orders:*", "o:*"}, DelayMs: 600_000},
	Drains:  api.DrainRecord{Grants: 41, OverBudget: 2, Forced: 1, Lost: 1, Undone: 3, WorstMs: 18_200, MedianMs: 4_100, RestartMs: 31_000}}

var stockService = api.Service{Name: "stock", Version: 1, MinAvailable: 2, Replicas: 3, MinReadyMs: 10_000, RestartWaitMs: 120_000, LostWaitMs: 120_000,
	Expected: 3, Available: 3, Room: 1, Live: map[string]int{"ready": 3}}

var queuedInstance = api.Instance{ID: "i-2", Service: "orders", Name: "web-2", Incarnation: 12, Session: "s2", Address: "10.0.0.2:80",
	Labels: map[string]string{"zone": "b", "release": "42"}, Platform: "kubernetes", GraceMs: 25_000,
	Phases: []api.PhaseTime{{Phase: "lameduck", LimitMs: 3_000}, {Phase: "reject", LimitMs: 8_000}, {Phase: "flush"}}, Available: true,
	Intent: "restart", Reason: "kernel", Rollout: 7, Connections: 4, Index: 90,
	Counters:       map[string]uint64{"in_flight": 3, "dirty": 41},
	History:        []api.Moment{{AgeMs: 900_000, State: "registered"}, {AgeMs: 890_000, State: "ready"}, {AgeMs: 4_000, State: "queued", Phase: "announce"}},
	InstanceStatus: api.InstanceStatus{State: "queued", Ticket: 55, Position: 2, Why: &queuedWhy}}

var queuedWhy = api.Why{Text: "orders/web-2 waits for permission to stop.", SinceMs: 4_000, EndsInMs: 20_000, Children: []api.Why{
	{Text: "orders must keep 6 of 8 instances available, and 6 are.", Children: []api.Why{
		{Text: "orders/web-1 is stopping, in phase reject.", SinceMs: 3_000},
		{Text: "orders/web-9 was lost: it sent no keepalive. Its replacement has not started.", SinceMs: 61_000, Next: "Look at what starts it."}}}}}

var lostInstance = api.Instance{ID: "i-9", Service: "orders", Name: "web-9", Incarnation: 9, Session: "s9", GraceMs: 25_000, Phase: "flush", AwaitedForMs: 59_000,
	Leftovers: 41, LocksFreed: 2, Index: 80, InstanceStatus: api.InstanceStatus{State: "lost", OverBudget: true},
	Reaping: []api.ReapingStep{{Step: "locks", Detail: "2 freed", AgeMs: 3_000}, {Step: "keys", Detail: "41 events", AgeMs: 2_000}, {Step: "done", AgeMs: 1_500}}}

// leftAgain is the newest incarnation of a name that has several.
var leftAgain = api.Instance{ID: "i-3", Service: "orders", Name: "web-9", Incarnation: 14, InstanceStatus: api.InstanceStatus{State: "ready"}}

var someRollout = api.Rollout{ID: 7, State: "running", Stage: "observing", Step: 1, Failures: 1, Done: 5, Total: 12, AgeMs: 700_000, RunsForMs: 610_000,
	ObserveRemainingMs: 540_000, DeadlineInMs: 3_000_000, Index: 91,
	RolloutRules: api.RolloutRules{Intent: "restart", Services: []string{"orders", "stock"}, CanaryPercent: 5, ObserveMs: 1_200_000, Wave: 2, HaltAfter: 2, DeadlineMs: 3_600_000, Reason: "release 42"},
	Steps: []api.RolloutStep{
		{Service: "stock", State: "done", Canary: 1, Targets: []api.RolloutTarget{{ID: "i-20", Name: "a", State: "done", Successor: "i-30"}, {ID: "i-21", Name: "b", State: "failed", Why: "lost in flush"}}},
		{Service: "orders", State: "running", Canary: 1, Wave: 2, Targets: []api.RolloutTarget{{ID: "i-1", Name: "web-1", State: "waiting"}, {ID: "i-2", Name: "web-2", State: "queued"}, {ID: "i-3", Name: "web-3", State: "pending"}}}}}

func dryRollout() *api.Rollout {
	p := someRollout
	p.ID, p.State, p.Stage, p.Steps, p.RunsForMs, p.ObserveRemainingMs, p.DeadlineInMs, p.Done, p.Failures = 0, "draft", "", nil, 0, 0, 0, 0, 0
	p.Steps = []api.RolloutStep{{Service: "stock", State: "pending", Canary: 1}, {Service: "orders", State: "pending", Canary: 1, Wave: 2}}
	p.Estimate = &api.Estimate{WorstMs: 900_000, Services: []api.StepEstimate{
		{Service: "stock", Instances: 3, AtATime: 1, Rounds: 3, DrainMs: 24_000, RestartMs: 130_000, WorstMs: 462_000},
		{Service: "orders", Instances: 8, AtATime: 2, Rounds: 4, DrainMs: 18_200, RestartMs: 31_000, OnRecord: 32, WorstMs: 196_800}}}
	return &p
}

var shutdownAnswers = map[string]any{
	"GET /v1/services":                            api.Services{Services: []api.Service{ordersService, stockService}},
	"GET /v1/services/orders":                     ordersService,
	"GET /v1/services/stock":                      stockService,
	"PATCH /v1/services/orders":                   api.ServiceVersion{Name: "orders", Version: 4},
	"PATCH /v1/services/stock":                    api.ServiceVersion{Name: "stock", Version: 2},
	"DELETE /v1/services/stock":                   api.Problem{Code: api.CodeServiceInUse, Detail: "stock has 3 live instances"},
	"DELETE /v1/services/orders":                  nil,
	"GET /v1/services/nobody":                     api.Problem{Code: api.CodeServiceNotFound, Detail: "there is no service nobody"},
	"PATCH /v1/services/nobody":                   api.Problem{Code: api.CodeServiceNotFound, Detail: "there is no service nobody"},
	"PUT /v1/services/nobody":                     api.ServiceVersion{Name: "nobody", Version: 1},
	"GET /v1/instances":                           api.Instances{Instances: []api.Instance{queuedInstance, lostInstance}},
	"GET /v1/instances?state=ready":               api.Instances{Instances: []api.Instance{leftAgain}},
	"GET /v1/instances?limit=1000&service=orders": api.Instances{Instances: []api.Instance{queuedInstance, leftAgain, lostInstance}},
	"GET /v1/instances/i-2":                       queuedInstance,
	"GET /v1/instances/i-3":                       leftAgain,
	"GET /v1/instances/i-9":                       lostInstance,
	"POST /v1/instances/i-2/drain":                queuedInstance.InstanceStatus,
	"POST /v1/instances/i-9/drain":                api.Problem{Code: api.CodeInstanceState, Detail: "i-9 was lost"},
	"POST /v1/instances/i-3/pause":                api.Problem{Code: api.CodeBudgetExhausted, Detail: "web-1 is draining"},
	"POST /v1/instances/i-2/undo":                 api.InstanceStatus{State: "ready"},
	"POST /v1/instances/i-3/resume":               api.InstanceStatus{State: "ready"},
	"GET /v1/why?about=instance%2Fi-2":            queuedWhy,
	"GET /v1/why?about=service%2Fstock":           api.Why{Text: "All 3 instances of stock are available, and 1 may stop now."},
	"GET /v1/why?about=rollout%2F8":               api.Problem{Code: api.CodeRolloutNotFound, Detail: "no such rollout: 8"},
	"POST /v1/services/orders/accept":             api.ServiceVersion{Name: "orders", Version: 3},
	"GET /v1/rollouts":                            api.Rollouts{Rollouts: []api.Rollout{someRollout}},
	"GET /v1/rollouts/7":                          someRollout,
	"POST /v1/rollouts/7/pause":                   nil,
	"POST /v1/rollouts/7/cancel":                  api.Problem{Code: api.CodeRolloutState, Detail: "rollout 7 has ended"},
	"POST /v1/rollouts":                           api.RolloutStatus{ID: 7, State: "draft", Rollout: dryRollout()},
	"POST /v1/cleanups":                           api.CleanupID{ID: 3},
	"GET /v1/cleanups": api.Cleanups{Cleanups: []api.Cleanup{
		{ID: 3, Target: "cache", Patterns: []string{"orders:*"}, State: "waiting", DueInMs: 60_000, Service: "orders", AgeMs: 1_000},
		{ID: 2, Target: "cache", Patterns: []string{"o:*"}, State: "stopped", Why: "orders registered", DryRun: true, Scanned: 9_000, Matched: 41, AgeMs: 90_000}}},
	"GET /v1/cleanups/3":         api.Cleanup{ID: 3, Target: "cache", Patterns: []string{"orders:*"}, DryRun: true, State: "done", Scanned: 9_000, Matched: 41, Samples: []string{"orders:1"}},
	"GET /v1/cleanups/2":         api.Cleanup{ID: 2, Target: "cache", Patterns: []string{"o:*"}, State: "done", Reason: "gone", Scanned: 9_000, Matched: 41, Removed: 41, Samples: []string{"o:1", "o:\x1b2"}},
	"POST /v1/cleanups/2/cancel": nil,
	"GET /v1/transactions": api.Transactions{Transactions: []api.Transaction{
		{ID: "main.77.4021", Source: "main", State: "RUNNING", Command: "Sleep", User: "orders", Host: "10.0.0.9", AgeMs: 125_000, RowsModified: 3, RowsLocked: 9,
			Instance: "i-9", InstanceName: "orders/web-9", Verdict: "is to end: its instance was lost", StartedAt: time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)},
		{ID: "main.78.4022", Source: "main", State: "ROLLING BACK", Killed: true, AgeMs: 200_000, Statement: "UPDATE t SET a = ?", Verdict: "killed"}},
		Sources: []api.TransactionSource{{Source: "main", ThresholdMs: 60_000, Policy: "owned", Reachable: true, Missing: []string{"CONNECTION_ADMIN"}, Killed: 1, SeenAgeMs: 300},
			{Source: "spare", ThresholdMs: 60_000, Policy: "never", Detail: "connection refused"}}},
	"POST /v1/transactions/main.77.4021/kill": api.KillVerdict{Killed: true},
	"POST /v1/transactions/main.78.4022/kill": api.KillVerdict{Detail: "it is over"},
}

func TestShutdown_ReadsAsAPersonOrAProgramWantsIt(t *testing.T) {
	pool.Parallel(t)
	for name, lines := range map[string][]string{
		"services": {"service ls", "service show orders", "service show nobody", "servic", "service set orders --max-unavailable 3", "service set orders --min-available 50% --min-ready 0s --depends-on= --read-only=false",
			"service set nobody --min-available 2", "service set orders --no-cleanup", "service set stock --cleanup-target cache --cleanup-pattern stock:*", "service set orders --cleanup-delay 1m",
			"service set orders", "service set orders --max-unavailable 0", "service set orders --max-unavailable 101%", "service set orders --max-unavailable 1 --min-available 1",
			"service accept orders", "service freeze stock", "service unfreeze orders", "service read-only stock on", "service read-only stock maybe", "service read-only stock off --wait", "service read-only orders on --wait --within 10ms --reason move", "service rm stock", "service rm orders", "service freeze nobody"},
		"instances": {"instance ls", "instance ls --state ready -o json", "instance show i-2", "instance show orders/web-9", "instance show i-9", "instance show orders/none",
			"instance drain i-2 --reason kernel", "instance drain orders/web-2 --intent remove -o json", "instance drain i-9", "instance drain i-2 --wait=gone", "instance drain i-2 --within 5s", "instance drain i-2 --kill-in 2h", "why orders/web-2", "why stock", "why rollout/8", "why a b", "instance pause i-3 --force --reason look", "instance undo i-2", "instance resume orders/web-9"},
		"rollouts": {"rollout ls", "rollout show 7", "rollout show seven", "rollout pause 7 --reason lunch", "rollout cancel 7 --failed", "rollout new",
			"rollout new --service orders,stock --canary 5% --observe 20m --wave 2 --halt-after 2 --deadline 1h --dry-run", "rollout new --intent shutdown --service orders --allow-zero --reason over",
			"rollout new --service orders --start", "rollout new --service orders --canary 0", "rollout new --service orders --check true", "rollout watch 7 --check-every 1ms"},
		"cleanups":     {"cleanup new --target cache", "cleanup new --target cache --pattern orders:*", "cleanup new --target cache --pattern orders:* --delay 1m --yes", "cleanup ls", "cleanup show 2", "cleanup cancel 2", "cleanup cancel 0"},
		"transactions": {"transaction ls", "transaction ls -o yaml", "transaction kill main.77.4021", "transaction kill main.77.4021 --reason stuck", "transaction kill main.78.4022 --reason stuck", "transaction kil"},
	} {
		s := newServer(t, shutdownAnswers)
		var got strings.Builder
		for _, line := range lines {
			text, code := s.quiesce(strings.Fields(line)...)
			fmt.Fprintf(&got, "$ quiesce %s\n%s[%d]\n\n", line, text, code)
		}
		golden(t, name, strings.ReplaceAll(got.String(), s.URL, "http://node"))
	}
}

// The commands send what the API accepts, and read what it answers.
func TestShutdown_CommandsAreThoseOfTheAPI(t *testing.T) {
	pool.Parallel(t)
	_, addr := quiescetest.Start(t)
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"service set orders --max-unavailable 50% --replicas 4 --min-ready 0s --restart-wait 30s --lost-wait 10s", 0, "max unavailable 50% of 4 replicas"},
		{"service set stock --min-available 1", 0, "min available 1"},
		{"service set orders --depends-on stock --cleanup-target cache --cleanup-pattern orders:* --cleanup-delay 1m", exitUsage, "server_unknown"}, // no node here has any targets
		{"service set orders --depends-on stock", 0, "depends on       stock"},
		{"service set orders --depends-on= --no-cleanup", 0, "max unavailable 50% of 4 replicas"},
		{"service set orders --min-available 25%", 0, "min available 25% of 4 replicas"},
		{"service read-only orders on", 0, "read-only"},
		{"service freeze orders", 0, "frozen, read-only"},
		{"service unfreeze orders", 0, "switches         read-only"},
		{"service ls", 0, "min available 25%"},
		{"service set stock --depends-on stock", 1, "dependency_cycle"},
		{"service set Orders --replicas 1", exitUsage, "the name of a service must have"},
		{"instance ls --service orders --state ready", 0, "INSTANCE"},
		{"instance ls --state dozing", exitUsage, ""},
		{"instance show i-none", 1, "instance_not_found"},
		{"instance drain i-none", 1, "instance_not_found"},
		{"rollout new --service orders --service stock --canary 5% --observe 10s --wave 2 --deadline 1h --dry-run", 0, "at worst"},
		{"rollout new --service orders --canary 1 --pause-after-canary --reason why", 0, "it is a draft; quiesce rollout start"},
		{"rollout new --intent shutdown --service stock", 1, "zero_not_allowed"},
		{"rollout new --intent shutdown --service stock --allow-zero --watch", 0, "has succeeded, 0 of 0 done"},
		{"rollout new --service nobody --start", 1, "service_not_found"},
		{"rollout ls", 0, "draft"},
		{"rollout pause 999999", 1, "rollout_not_found"},
		{"service rm stock", 0, "stock is removed"},
		{"service rm stock", 1, "service_not_found"},
	} {
		var out strings.Builder
		c := &cli{getenv: func(string) string { return addr }, out: &out, err: &out}
		if code := c.run(strings.Fields(step.line)); code != step.code || !strings.Contains(out.String(), step.want) {
			t.Errorf("quiesce %s: %d, not %d with %q:\n%s", step.line, code, step.code, step.want, out.String())
		}
	}
}

func TestRollout_OperatorsHoldItAndEndIt(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, serveScript)
	r.awaitState(api.StateReady)
	r.operate(0, "service", "freeze", "orders")
	rollout := r.operate(0, "rollout", "new", "--service", "orders", "--wave", "1", "--start", "-o", "json")
	_, id, _ := strings.Cut(rollout, `"id": `)
	id, _, _ = strings.Cut(id, ",")
	r.awaitState(api.StateQueued)
	r.operate(0, "rollout", "pause", id, "--reason", "lunch")
	r.awaitState(api.StateReady)
	r.operate(0, "rollout", "resume", id)
	r.awaitState(api.StateQueued)
	r.operate(0, "rollout", "cancel", id, "--failed", "--reason", "enough")
	r.awaitState(api.StateReady)
	if out := r.operate(exitFailed, "rollout", "watch", id); !strings.Contains(out, "enough") {
		t.Error(out)
	}
	if r.ended() {
		t.Error("the command ended")
	}
}
