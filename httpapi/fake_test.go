package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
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

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// fake is a Replica with a real state. Tests move its clock.
type fake struct {
	*solo.Log
	watching atomic.Int64 // open watches

	leader   atomic.Pointer[replica.Leader]
	asked    atomic.Int64               // how often the edge has asked for the leader
	failure  atomic.Pointer[error]      // returned by Propose, Read and Keepalive
	forced   atomic.Pointer[fsm.Result] // returned instead of the state's result
	entries  atomic.Int64               // Propose calls that became an entry
	progress atomic.Pointer[[]ReconciliationProgress]
	status   api.Cluster
	removed  error

	leadsFor atomic.Int64 // if positive, no leader is known after that many calls of Leader
}

func newFake() *fake {
	f := &fake{Log: solo.NewStill("n1")}
	f.progress.Store(&[]ReconciliationProgress{})
	f.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: "127.0.0.1:1", Self: true})
	f.status = api.Cluster{ID: "c1", Node: "n1", Leader: "n1", LeaderURL: "http://127.0.0.1:1", Term: 1, AppliedIndex: 7, Digest: "d", FailureTolerance: 1,
		Nodes: []api.Node{{ID: "n1", Status: "alive", Suffrage: "voter", PeerAddr: "127.0.0.1:2", HTTPAddr: "127.0.0.1:1"}}}
	return f
}

func (f *fake) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	if err := f.failing(); err != nil {
		return nil, err
	}
	if r := f.forced.Load(); r != nil {
		out := make([]fsm.Result, len(ops))
		for i := range out {
			out[i] = *r
		}
		return out, nil
	}
	f.entries.Add(1)
	return f.Log.Propose(ctx, ops...)
}

func (f *fake) failing() error {
	if p := f.failure.Load(); p != nil {
		return *p
	}
	if !f.leader.Load().Self {
		return replica.ErrNotApplied
	}
	return nil
}

func (f *fake) fail(err error) {
	if err == nil {
		f.failure.Store(nil)
		return
	}
	f.failure.Store(&err)
}

func (f *fake) Read(context.Context) error { return f.failing() }

func (f *fake) Watch(table, key string) (<-chan struct{}, func()) {
	f.watching.Add(1)
	wake, stop := f.Log.Watch(table, key)
	return wake, func() { f.watching.Add(-1); stop() }
}

func (f *fake) Keepalive(_ context.Context, ids []string) ([]replica.Lease, error) {
	if err := f.failing(); err != nil {
		return nil, err
	}
	var out []replica.Lease
	f.View(func(s *fsm.State) {
		for _, id := range ids {
			v, ok := s.Session(id)
			out = append(out, replica.Lease{ID: id, Gone: !ok, TTLMs: v.TTLMs, RemainingMs: v.TTLMs})
		}
	})
	return out, nil
}

func (f *fake) LeaseRemaining(string) (uint64, bool) { return 9_000, true }
func (f *fake) Leader() replica.Leader {
	f.asked.Add(1)
	if f.leadsFor.Add(-1) == 0 {
		return *f.leader.Swap(&replica.Leader{})
	}
	return *f.leader.Load()
}

func (f *fake) Status(context.Context) api.Cluster {
	st := f.status
	f.View(func(s *fsm.State) { st.Index = s.Revision() })
	return st
}
func (f *fake) AdmitNode(context.Context, string) error  { return f.removed }
func (f *fake) RemoveNode(context.Context, string) error { return f.removed }
func (f *fake) Transfer(context.Context) error           { return f.removed }
func (f *fake) TransferTo(_ context.Context, id string) error {
	return cmp.Or[error](f.removed, &replica.RefusedError{Code: string(api.CodeNodeNotFound), Detail: "the cluster knows no node " + id})
}

func (f *fake) FinishUpgrade(context.Context) error { return f.removed }

func (*fake) Ports() map[string]string                            { return nil }
func (*fake) PortWithin() time.Duration                           { return time.Second }
func (*fake) Survey(context.Context, reach.Question) reach.Survey { return nil }
func (*fake) OtherServer(string, string) []string                 { return nil }
func (*fake) KeepGuards(string)                                   {}
func (*fake) Captures() []api.Capture                             { return nil }
func (*fake) LacksFences(context.Context, string) bool            { return false }

func (*fake) Transactions(context.Context) api.Transactions { return api.Transactions{} }

func (*fake) KillTransaction(context.Context, string, string) (api.KillVerdict, error) {
	return api.KillVerdict{}, ErrTransactionNotFound
}

func (f *fake) Source(context.Context, string) (api.Server, bool) {
	return api.Server{Reachable: true, Role: "primary", Flavour: "mariadb"}, true
}
func (f *fake) Target(context.Context, string) (api.Server, bool) {
	return api.Server{Reachable: true, Role: "master", Flavour: "redis"}, true
}

// ClusterID returns the same ID for every fake.
func (f *fake) ClusterID() string { return "c-test" }

func (f *fake) Delivery(string) Delivery {
	return Delivery{Delivered: 7, Blocked: api.BlockedTargetDown}
}
func (f *fake) Sent(row fsm.RowRef) bool { return row.PK == `["99"]` }

func (f *fake) Timeline(fsm.RowRef) api.KeyTimeline {
	return api.KeyTimeline{SinceMs: 1000, Entries: []api.KeyEntry{{What: "applied", Token: 3}}}
}

func (f *fake) Relays() []api.Relay { return []api.Relay{{Source: "shop", State: "running"}} }

func (f *fake) Serves(source string) bool { return source != "bare" }

func (f *fake) Nudge(source string) bool { return source == "shop" }

func (f *fake) Progress() []ReconciliationProgress { return *f.progress.Load() }

func (f *fake) Orphans(context.Context, fsm.Reconciliation, fsm.KeyCursor) (api.Orphans, fsm.KeyCursor, error) {
	return api.Orphans{Keys: []api.Orphan{{Key: "order:900", Content: "JSON", TTLMs: 60_000}}}, fsm.KeyCursor{}, nil
}

func (f *fake) Agreement() []Agreement {
	return []Agreement{{Mapping: "orders", Within: 10 * time.Second, Looked: 40, Agreed: 39}}
}

func (f *fake) Breakers() []api.Breaker { return []api.Breaker{{Name: "main", State: "closed"}} }

// fakeMappings accepts any specification with a table, and primary keys that are one integer.
type fakeMappings struct{ down atomic.Bool }

func (m *fakeMappings) Check(ctx context.Context, _ string, spec []byte) (Checked, error) {
	if err := ctx.Err(); err != nil {
		return Checked{}, fmt.Errorf("source shop: %w", err)
	}
	if m.down.Load() {
		return Checked{}, fmt.Errorf("%w: shop", ErrSourceUnreachable)
	}
	var s api.MappingSpec
	d := json.NewDecoder(bytes.NewReader(spec))
	d.DisallowUnknownFields()
	if err := d.Decode(&s); err != nil || s.Table == "" {
		return Checked{}, &InvalidError{Faults: []api.Fault{{Field: "table", Reason: "is needed"}}}
	}
	if s.Target == "gone" {
		return Checked{}, fmt.Errorf("%w: gone", ErrTargetUnreachable)
	}
	var one bytes.Buffer
	err := json.Compact(&one, spec)
	return Checked{Spec: one.Bytes(), Source: s.Source, Target: s.Target, Table: s.Table, Columns: []byte(`[]`)}, err
}

// Inspect returns as findings what Check refuses.
func (m *fakeMappings) Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error) {
	_, err := m.Check(ctx, name, spec)
	var bad *InvalidError
	if errors.As(err, &bad) {
		return api.MappingCheck{Findings: []api.Finding{{Level: "error", Field: bad.Faults[0].Field, Reason: bad.Faults[0].Reason}}}, nil
	}
	return api.MappingCheck{OK: true, Findings: []api.Finding{}}, err
}

// Keys encodes old and new keys like primary keys. It omits null.
func (m *fakeMappings) Keys(ctx context.Context, record fsm.Mapping, e RowKeys) ([]string, error) {
	keys := [][]json.RawMessage{e.Old, e.New}
	if len(e.New) == 0 {
		keys[1] = e.PK
	}
	var out []string
	for _, key := range keys {
		if len(key) == 0 || string(key[0]) == "null" {
			continue
		}
		k, err := m.Key(ctx, record, key, api.PKBytesMax)
		if err != nil {
			return nil, err
		}
		out = append(out, k)
	}
	return out, nil
}

// Look returns an equal cache key for every row, but a stale one for row 13. For row 14, it returns that the table has
// changed.
func (m *fakeMappings) Look(_ context.Context, _ fsm.Mapping, key string) (api.KeyCheck, error) {
	if m.down.Load() {
		return api.KeyCheck{}, fmt.Errorf("%w: shop", ErrSourceUnreachable)
	}
	if key == `["14"]` {
		return api.KeyCheck{}, fmt.Errorf("%w: column v is gone", ErrTableChanged)
	}
	verdict := api.VerdictEqual
	if key == `["13"]` {
		verdict = api.VerdictStale
	}
	return api.KeyCheck{Row: &api.KeyRow{PK: apiview.KeyParts(key), Values: map[string]*string{}}, Keys: []api.CachedKey{{Key: "k", Verdict: verdict, Type: "string", TTLMs: -1}}}, nil
}

// Reconciliation refuses to compare the mapping blind.
func (m *fakeMappings) Reconciliation(ctx context.Context, record fsm.Mapping, asked ReconciliationAsked) (from, to string, err error) {
	if record.Name == "blind" && asked.Mode == api.ReconciliationDryRun {
		return "", "", &InvalidError{Faults: []api.Fault{{Field: "mode", Reason: "the mapping only invalidates"}}}
	}
	for _, end := range []struct {
		field string
		raw   []json.RawMessage
		text  *string
	}{{"range.from", asked.From, &from}, {"range.to", asked.To, &to}} {
		if len(end.raw) == 0 {
			continue
		}
		if *end.text, err = m.Key(ctx, record, end.raw, api.PKBytesMax); err != nil {
			return "", "", &InvalidError{Faults: []api.Fault{{Field: end.field, Reason: "must be one integer"}}}
		}
	}
	return from, to, nil
}

func (m *fakeMappings) Key(_ context.Context, _ fsm.Mapping, pk []json.RawMessage, _ int) (string, error) {
	var n int64
	if len(pk) != 1 || json.Unmarshal(bytes.Trim(pk[0], `"`), &n) != nil {
		return "", &InvalidError{Faults: []api.Fault{{Field: "pk", Reason: "must be one integer"}}}
	}
	return fmt.Sprintf(`["%d"]`, n), nil
}

// edge is a Server over a fake.
type edge struct {
	*Server
	authorization string // sent with every request; see as
	t             testing.TB
	rep           *fake
	mappings      *fakeMappings
}

// PlanCache has an obstacle for the table "full".
func (m *fakeMappings) PlanCache(_ context.Context, name string, r api.CacheRequest, permit func(string) error) (api.CachePlan, error) {
	plan := api.CachePlan{Name: name, Fills: true, Spec: []byte(`{"source":"shop","target":"cache","table":"` + name + `"}`)}
	if r.Table == "full" {
		plan.Obstacles = []api.CacheObstacle{{Code: api.ObstacleNoMemory, Text: "the rows do not fit", Next: "Raise maxmemory"}}
	}
	return plan, permit("shop")
}

func (m *fakeMappings) SurveyCache(_ context.Context, name string, _ api.SurveyRequest, permit func(string) error) (api.Survey, error) {
	found := api.SurveyedTemplate{Template: ":1:order:{id}", Keys: 120, Example: ":1:order:7", Evidence: api.EvidenceValue, Sampled: 12,
		Agreeing: 12, Format: "Python's pickle", ExpiresMs: 300_000}
	return api.Survey{ID: "7GQ2", Done: true, Table: name, Source: "shop", Target: "cache", Keys: 120, Examined: 120,
		Templates: []api.SurveyedTemplate{found}}, permit("shop")
}

func (m *fakeMappings) CacheCommand(_ context.Context, plan api.CachePlan) (fsm.PutCache, error) {
	return fsm.PutCache{Fill: plan.Fills, Mapping: fsm.PutMapping{Name: plan.Name, Source: "shop", Target: "cache", Table: plan.Name,
		Spec: plan.Spec, Columns: []byte("[]"), IfRevision: plan.Revision}}, nil
}

func (*fakeMappings) Table(_ context.Context, _, name string) (api.Table, error) {
	return api.Table{Name: name, Columns: []api.TableColumn{{Name: "id", Type: "bigint", KeyPart: 1}}, UniqueKeys: [][]string{{"id"}}}, nil
}

func (*fakeMappings) SearchKeys(_ context.Context, _ string, asked api.KeySearch) (api.KeysFound, error) {
	return api.KeysFound{Keys: map[string]string{asked.Patterns[0]: strings.ReplaceAll(asked.Patterns[0], "*", "7")}}, nil
}

func (*fakeMappings) Tables(context.Context, string) ([]string, error) {
	return []string{"customers", "order_items", "orders"}, nil
}

// fakeCaches has a cache for each mapping. It is behind while events are pending.
type fakeCaches struct{ *fake }

func (fakeCaches) PublishesWatermarks() bool { return false }

func (fakeCaches) History(string) []api.CacheSample {
	return []api.CacheSample{{AgeMs: 4000, ChangesPerSecond: 12.5, DelayMs: new(uint64(800))}}
}

func (f fakeCaches) Status(name string) (all []api.Cache) {
	all = []api.Cache{}
	f.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			c := api.Cache{Name: m.Name, Way: api.WayTrigger, State: api.CacheInStep, CurrentAgeMs: new(uint64(300))}
			if s.Pending(m.Name) > 0 {
				c.State, c.CurrentAgeMs, c.Why, c.Next = api.CacheBehind, new(uint64(8_000)), "Redis has not received 2 changes yet", "quiesce outbox stats"
				c.Reason = api.CacheEventsPending
			}
			if m.Spotted != nil {
				c.State, c.Example = api.CacheDifferent, &api.WrongKey{Key: m.Spotted.Key, Class: m.Spotted.Class}
			}
			if name == "" || name == m.Name {
				all = append(all, c)
			}
			return true
		})
	})
	return all
}

func (f fakeCaches) Barrier(_ context.Context, names []string) (api.BarrierResult, bool) {
	for _, name := range names {
		if c := f.Status(name)[0]; c.State != api.CacheInStep {
			return api.BarrierResult{Cache: name, Reason: c.Reason, Why: c.Why}, true
		}
	}
	return api.BarrierResult{Current: true}, true
}

func (f fakeCaches) Wait(_ context.Context, name string, _ time.Time) bool {
	return f.Status(name)[0].State == api.CacheInStep
}

func newEdge(t testing.TB) *edge { return newEdgeOver(t, newFake()) }

func newEdgeOver(t testing.TB, f *fake) *edge {
	t.Helper()
	m := &fakeMappings{}
	s, err := New(Config{Access: Access{Open: true, Hosts: []string{"example.com"}}, Node: "n1", Version: "test", Replica: f, Status: f.Status,
		Transactions: f, Mappings: m, Servers: f, Outbox: f, Relays: f, Reconciliations: f, Caches: fakeCaches{f}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.SetReady(true, "")
	t.Cleanup(func() { // the search for a leader outlasts a request that gives up early, and nothing drains this server
		s.forward.mu.Lock()
		ended := s.forward.lookout
		s.forward.mu.Unlock()
		if ended != nil {
			<-ended
		}
	})
	return &edge{Server: s, t: t, rep: f, mappings: m}
}

type reply struct {
	status int
	header http.Header
	body   []byte
}

func (r reply) problem(t testing.TB) api.Problem {
	t.Helper()
	var p api.Problem
	if ct := r.header.Get("Content-Type"); ct != api.ContentProblem {
		t.Fatalf("content type %q, status %d, body %s", ct, r.status, r.body)
	}
	if err := json.Unmarshal(r.body, &p); err != nil {
		t.Fatalf("%v in %s", err, r.body)
	}
	if p.Status != r.status || p.Type == "" || p.Title == "" {
		t.Fatalf("incomplete problem %s with status %d", r.body, r.status)
	}
	return p
}

func into[A any](t testing.TB, r reply) A {
	t.Helper()
	var a A
	if r.status/100 != 2 {
		t.Fatalf("status %d: %s", r.status, r.body)
	}
	if err := json.Unmarshal(r.body, &a); err != nil {
		t.Fatalf("%v in %s", err, r.body)
	}
	return a
}

// do sends one request without a network. Headers come in pairs.
func (e *edge) do(method, path, body string, header ...string) reply {
	return e.doCtx(context.Background(), method, path, body, header...)
}

func (e *edge) doCtx(ctx context.Context, method, path, body string, header ...string) reply {
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	if body != "" {
		r.Header.Set("Content-Type", api.ContentJSON)
	}
	if e.authorization != "" {
		r.Header.Set("Authorization", e.authorization)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	e.Handler().ServeHTTP(w, r)
	out, _ := io.ReadAll(w.Result().Body)
	answered := reply{w.Code, w.Result().Header, out}
	e.documented(method, r.URL.Path, answered)
	return answered
}

// expect sends a request, and checks that its answer has some texts, and lacks those that begin with !.
func (e *edge) expect(method, path, body string, wants ...string) reply {
	e.t.Helper()
	r := e.do(method, path, body)
	for _, want := range wants {
		if text, not := strings.CutPrefix(want, "!"); strings.Contains(string(r.body), text) == not {
			e.t.Errorf("%s %s: want %s in %s", method, path, want, r.body)
		}
	}
	return r
}

func (e *edge) session() string {
	e.t.Helper()
	return into[api.Session](e.t, e.do(post, "/v1/sessions", `{"ttl_ms":10000}`)).ID
}

func (e *edge) acquireBody(session, name string, waitMs int) string {
	return fmt.Sprintf(`{"session":%q,"locks":[{"name":%q}],"wait_ms":%d}`, session, name, waitMs)
}

func (f *fake) WithValues(of fsm.Reconciliation) (fsm.Reconciliation, bool) { return of, false }
