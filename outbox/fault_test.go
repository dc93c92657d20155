package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

const backlog = 2_000

// breaker returns the stats of one breaker.
func breaker(task *outbox.Task, kind string) outbox.BreakerStats {
	for _, b := range task.Stats().Breakers {
		if b.Kind == kind {
			return b
		}
	}
	return outbox.BreakerStats{}
}

// attemptsSpent returns the sum of the attempts of all pending events.
func attemptsSpent(w *world) (spent uint32) {
	w.log.View(func(s *fsm.State) {
		s.Events(fsm.RowRef{}, func(e fsm.Event) bool { spent += e.Attempts; return true })
	})
	return spent
}

// outage checks what must be true while a server is down, and after it has come back.
func outage(t *testing.T, w *world, task *outbox.Task, kind string, classes []string, comeBack func()) {
	t.Helper()
	harness.Until(t, "the breaker is open", func() bool {
		b := breaker(task, kind)
		return b.State == "open" && slices.Contains(classes, b.LastClass)
	})
	comeBack()
	harness.Until(t, "the backlog drains", func() bool {
		if spent := attemptsSpent(w); spent != 0 {
			t.Fatalf("the outage spent %d attempts", spent)
		}
		return w.log.pending(mappingName) == 0
	})
	w.agree(t, backlog)
	if dead := w.log.dead(mappingName); dead != 0 {
		t.Errorf("%d dead letters", dead)
	}
	harness.Until(t, "the breaker is closed", func() bool { return breaker(task, kind).State == "closed" })
}

func TestOutage_RedisStoppedLosesNothingAndSpendsNoAttempt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, servers := owned(t)
	w.fill(t, backlog)
	w.enqueueAll(t, backlog)
	task := w.task(t)
	lead(t, task)
	w.drained(t)
	servers.KillRedis()
	w.exec(t, "UPDATE items SET n = n + 1")
	w.enqueueAll(t, backlog)
	harness.Until(t, "an event shows why it waits", func() bool {
		shown := false
		w.log.View(func(s *fsm.State) {
			s.Events(fsm.RowRef{}, func(e fsm.Event) bool { shown = e.Failure == outbox.ClassTargetDown; return !shown })
		})
		return shown
	})
	outage(t, w, task, "target", []string{outbox.ClassTargetDown, outbox.ClassTargetBusy}, servers.StartRedis)
}

func TestOutage_MySQLStoppedLosesNothingAndSpendsNoAttempt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, servers := owned(t)
	w.fill(t, backlog)
	task := w.task(t)
	lead(t, task)
	servers.StopMySQL()
	w.enqueueAll(t, backlog)
	outage(t, w, task, "source", []string{outbox.ClassSourceDown}, servers.StartMySQL)
}

func TestOutage_ReadOnlySourceAppliesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := owned(t)
	w.fill(t, backlog)
	task := w.task(t)
	lead(t, task)
	w.enqueue(t, row(1))
	w.drained(t)
	w.exec(t, "DELETE FROM items WHERE id = 1")
	w.exec(t, "SET GLOBAL read_only = 1")
	w.enqueueAll(t, backlog)
	harness.Until(t, "the breaker is open", func() bool { return breaker(task, "source").LastClass == outbox.ClassSourceNotPrimary })
	// A lagging replica may not have the row yet, and a value from a replica that is ahead is not accepted either.
	// Neither may change the cache.
	if w.cached(t, 1) == "" || w.cached(t, 2) != "" {
		t.Errorf("a read-only source changed the cache: %q, %q", w.cached(t, 1), w.cached(t, 2))
	}
	outage(t, w, task, "source", []string{outbox.ClassSourceNotPrimary}, func() { w.exec(t, "SET GLOBAL read_only = 0") })
}

// A node's configuration demands confirmations that its Redis can never give. The error names the configuration, and
// the events wait without losing attempts.
func TestOutage_TargetThatCannotConfirmSaysSoAndSpendsNoAttempt(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.write(t, 1, "a")
	target, err := rediscache.Open(rediscache.Config{Name: targetName, Addr: w.addr, Confirm: rediscache.Confirm{AOF: true}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, target.Close) })
	w.servers.Targets = map[string]outbox.Target{targetName: outbox.Redis(target)}
	task := w.task(t)
	resign := lead(t, task)
	w.enqueue(t, row(1))
	harness.Until(t, "the breaker is open", func() bool {
		b := breaker(task, "target")
		return b.State == "open" && b.LastClass == outbox.ClassTargetConfig
	})
	if e, ok := w.log.event(row(1)); !ok || e.Failure != outbox.ClassTargetConfig || e.Attempts != 0 || e.Detail == "" {
		t.Errorf("event %+v (pending: %v), want it pending with class %s, its reason and no attempt spent", e, ok, outbox.ClassTargetConfig)
	}
	resign()
	w.servers.Targets = map[string]outbox.Target{targetName: outbox.Redis(w.target)}
	lead(t, w.task(t))
	w.drained(t)
	w.agree(t, 1)
}

func TestOutage_OpenBreakerTouchesNoMoreThanProbes(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, backlog)
	var down atomic.Bool
	down.Store(true)
	var largest atomic.Int64
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		if down.Load() {
			largest.Store(max(largest.Load(), int64(len(pks))))
			return nil, fmt.Errorf("%w: staged", mysql.ErrUnreachable)
		}
		return w.source.ReadRows(ctx, m, pks)
	})
	task := w.task(t)
	lead(t, task)
	w.enqueueAll(t, backlog)
	harness.Until(t, "the breaker is open", func() bool { return breaker(task, "source").State == "open" })
	counted(t, task)
	largest.Store(0)
	harness.Until(t, "some probes", func() bool { return largest.Load() > 0 })
	if got := largest.Load(); got > int64(w.cfg.ProbeRows) {
		t.Errorf("a probe read %d rows, at most %d are allowed", got, w.cfg.ProbeRows)
	}
	down.Store(false)
	w.drained(t)
	w.agree(t, backlog)
}

func TestUnknownOutcome_SettlementIsRepeatedAndTheGuardNeverFalls(t *testing.T) {
	t.Parallel()
	for _, lost := range []struct {
		name    string
		applied bool
	}{{"the entry is lost", false}, {"the answer is lost", true}} {
		t.Run(lost.name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			entries := 0
			w.log.Intercept(solo.Lossy(func(fsm.Command) (apply, answer bool) {
				entries++
				answer = entries%2 == 0
				return answer || lost.applied, answer
			}))
			stopWatching := watchGuards(t, w, 3)
			lead(t, w.task(t))
			storm(t, w, 3, 3, 20)
			w.agree(t, 3)
			stopWatching()
		})
	}
}

// watchGuards reads the guards of the first rows continuously, and reports an error if a token becomes smaller.
func watchGuards(t *testing.T, w *world, count int) (stop func()) {
	t.Helper()
	done := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		highest, began := make([]uint64, count+1), time.Now()
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			for id := 1; id <= count; id++ {
				token := w.guardToken(t, id)
				if token == 0 && time.Since(began) > deadline {
					continue // the guard may have expired
				}
				if token < highest[id] {
					t.Errorf("the guard of row %d fell from %d to %d", id, highest[id], token)
				}
				highest[id] = token
			}
		}
	})
	var once sync.Once
	stop = func() { once.Do(func() { close(done); group.Wait() }) }
	t.Cleanup(stop)
	return stop
}

func TestUnknownOutcome_LostAnswerOfRedisSpendsNoAttempt(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 20)
	var calls atomic.Int64
	w.steps().afterApply = func(_ []rediscache.Guarded, outcomes []rediscache.Outcome, err error) error {
		if calls.Add(1) == 1 {
			clear(outcomes)
			return fmt.Errorf("%w: staged", rediscache.ErrUnreachable)
		}
		return err
	}
	task := w.task(t)
	lead(t, task)
	w.enqueueAll(t, 20)
	w.drained(t)
	w.agree(t, 20)
	if m := counted(t, task); m.Superseded != 20 {
		t.Errorf("%d rows answered superseded, want all 20: they had been written before the answer was lost", m.Superseded)
	}
}

// A worker that was stopped between begin and apply continues with an old value, after the guard of the newer one has
// expired. Only its deadline can refuse the write.
func TestZombie_ApplyAfterTheDeadlineWritesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const deadline = 200 * time.Millisecond
	base := shared(t)
	target, err := rediscache.Open(rediscache.Config{Name: targetName, Addr: base.addr, Deadline: deadline})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, target.Close) })
	stopped, proceed, refused := make(chan struct{}), make(chan struct{}), make(chan rediscache.Outcome, 1)
	var first sync.Once
	base.servers.Targets[targetName] = &stepTarget{Target: outbox.Redis(target),
		beforeApply: func(context.Context, []rediscache.Guarded) { first.Do(func() { close(stopped); <-proceed }) },
		afterApply: func(_ []rediscache.Guarded, outcomes []rediscache.Outcome, err error) error {
			select {
			case refused <- outcomes[0]:
			default:
			}
			return err
		}}
	base.write(t, 1, "old")
	base.enqueue(t, row(1))
	lead(t, base.task(t))
	<-stopped
	began := time.Now()

	base.write(t, 1, "new")
	other := *base
	other.servers.Targets = map[string]outbox.Target{targetName: outbox.Redis(base.target)}
	resign := lead(t, other.task(t))
	base.drained(t)
	resign()
	base.redis(t, "DEL "+base.guard(1))
	harness.Until(t, "the deadline has passed", func() bool { return time.Since(began) > deadline })
	close(proceed)
	if got := <-refused; got != rediscache.OutcomeTooLate {
		t.Errorf("the late write answered %v, want %v", got, rediscache.OutcomeTooLate)
	}
	base.agree(t, 1)
}

func TestZombie_OldLeaderInMidBatchNeverWritesBackwards(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.write(t, 1, "old")
	w.enqueue(t, row(1))
	stopped, proceed, outcome := make(chan struct{}), make(chan struct{}), make(chan rediscache.Outcome, 1)
	old := *w
	// It has read the old row, and its context ends only after its packet was sent.
	old.servers.Targets = map[string]outbox.Target{targetName: &stepTarget{Target: detached{outbox.Redis(w.target)},
		beforeApply: func(context.Context, []rediscache.Guarded) { close(stopped); <-proceed },
		afterApply: func(_ []rediscache.Guarded, outcomes []rediscache.Outcome, err error) error {
			outcome <- outcomes[0]
			return err
		}}}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	task := old.task(t)
	go func() { ended <- task.Run(ctx) }()
	<-stopped
	cancel()

	w.write(t, 1, "new")
	w.enqueue(t, row(1))
	lead(t, w.task(t))
	w.drained(t)
	token := w.guardToken(t, 1)
	close(proceed)
	if got := <-outcome; got != rediscache.OutcomeSuperseded {
		t.Errorf("the old leader's write answered %v, want %v", got, rediscache.OutcomeSuperseded)
	}
	if err := <-ended; err != nil {
		t.Errorf("Run: %v", err)
	}
	if m := task.Stats().Mappings[0]; m.InFlight != 0 {
		t.Errorf("%d events are still in flight after the run", m.InFlight)
	}
	w.agree(t, 1)
	if after := w.guardToken(t, 1); after != token {
		t.Errorf("the guard went from %d to %d", token, after)
	}
}

// detached ignores the context: a packet that was sent cannot be called back.
type detached struct{ outbox.Target }

func (d detached) Begin(ctx context.Context, keys []string, lastToken uint64) (outbox.Batch, error) {
	batch, err := d.Target.Begin(ctx, keys, lastToken)
	if err != nil {
		return nil, err
	}
	return detachedBatch{batch}, nil
}

type detachedBatch struct{ outbox.Batch }

func (d detachedBatch) Apply(ctx context.Context, writes []rediscache.Guarded) ([]rediscache.Outcome, error) {
	return d.Batch.Apply(context.WithoutCancel(ctx), writes)
}

func TestZombie_StormAcrossLeaderChangesEndsWithTheLastCommit(t *testing.T) {
	t.Parallel()
	w := shared(t)
	stopWatching := watchGuards(t, w, 3)
	stopChanging := changeLeaders(t, w)
	storm(t, w, 3, 4, 100)
	stopChanging()
	w.agree(t, 3)
	stopWatching()
}

// changeLeaders runs one short term after the other, until the test ends or stop is called. The last batch of a leader
// may end while the first one of the next leader runs. A term that delivered nothing is followed by one that is twice
// as long, because a batch takes longer on a busy machine.
func changeLeaders(t *testing.T, w *world) (stop func()) {
	const termMin = 20 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for length := termMin; ctx.Err() == nil; {
			task := w.task(t)
			term, end := context.WithTimeout(ctx, length)
			group.Go(func() {
				if err := task.Run(term); err != nil {
					t.Errorf("Run: %v", err)
				}
			})
			<-term.Done()
			end()
			if m := task.Stats().Mappings[0]; m.Pending > 0 && m.Delivered == 0 {
				length *= 2
			} else {
				length = termMin
			}
		}
	})
	stop = func() { cancel(); group.Wait() }
	t.Cleanup(stop)
	return stop
}

func TestDeadLetter_KeyOfAnotherTypeIsSomebodyElsesAndStays(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 3)
	w.redis(t, "RPUSH "+w.key(2)+" stale")
	task := w.task(t)
	lead(t, task)
	w.enqueueAll(t, 3)
	w.drained(t)
	letter, ok := w.log.letter(row(2))
	if !ok || letter.Failure != outbox.ClassWrongType || letter.Detail == "" {
		t.Fatalf("dead letter %+v (%v), want one of class %s with a reason", letter, ok, outbox.ClassWrongType)
	}
	if got := w.redis(t, "LLEN "+w.key(2)); got != ":1" {
		t.Errorf("the list of another program is not what it was: LLEN answers %s", got)
	}
	if dead := w.log.dead(mappingName); dead != 1 {
		t.Errorf("%d dead letters, want 1: its neighbours are well", dead)
	}
	w.redis(t, "DEL "+w.key(2))
	w.enqueue(t, row(2))
	w.drained(t)
	w.agree(t, 3)
	if dead := w.log.dead(mappingName); dead != 0 {
		t.Errorf("%d dead letters after a new event of the row", dead)
	}
}

func TestDeadLetter_NothingIsBuriedWhileItsKeyCannotBeRemoved(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.write(t, 1, "a")
	w.redis(t, "RPUSH "+w.key(1)+" stale")
	var reachable atomic.Bool
	var tries atomic.Int64
	w.servers.Targets[targetName] = noInvalidate{Target: outbox.Redis(w.target), reachable: &reachable, tries: &tries}
	task := w.task(t)
	lead(t, task)
	w.enqueue(t, row(1))
	harness.Until(t, "burial was tried again", func() bool { return tries.Load() > 2 })
	if e, ok := w.log.event(row(1)); !ok || e.Failure != outbox.ClassTargetDown || e.Attempts != 0 {
		t.Errorf("event %+v (pending: %v), want it pending, class %s and no attempt spent", e, ok, outbox.ClassTargetDown)
	}
	reachable.Store(true)
	harness.Until(t, "it is buried", func() bool { return w.log.dead(mappingName) == 1 })
	if got := w.redis(t, "HEXISTS "+w.guard(1)+" b"); got != ":1" {
		t.Errorf("the key is not fenced: HEXISTS answers %s", got)
	}
}

// A key of a type that the mapping does not write belongs to another program. No event may remove it.
func TestDelivery_RemovesNoKeyOfAnotherType(t *testing.T) {
	t.Parallel()
	for name, encoding := range map[string]mapping.Encoding{"json": mapping.JSON, "hash": mapping.Hash} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			spec := w.spec()
			spec.Encoding = encoding
			w.putMapping(t, mappingName, spec)
			w.write(t, 2, "there")
			for id := range 4 {
				w.redis(t, "RPUSH "+w.key(id)+" job")
			}
			lead(t, w.task(t))
			w.enqueue(t, row(1), row(2)) // one deleted row, and one that exists
			w.drop(t, row(3))            // as a reconciliation in mode invalidate does
			w.drained(t)
			for id := range 4 {
				if got := w.redis(t, "LLEN "+w.key(id)); got != ":1" {
					t.Errorf("the list under key %d: LLEN answers %s", id, got)
				}
			}
		})
	}
}

type noInvalidate struct {
	outbox.Target
	reachable *atomic.Bool
	tries     *atomic.Int64
}

func (n noInvalidate) Begin(ctx context.Context, keys []string, lastToken uint64) (outbox.Batch, error) {
	batch, err := n.Target.Begin(ctx, keys, lastToken)
	if err != nil {
		return nil, err
	}
	return noInvalidateBatch{batch, n}, nil
}

type noInvalidateBatch struct {
	outbox.Batch
	servers noInvalidate
}

func (b noInvalidateBatch) Invalidate(ctx context.Context, pairs []rediscache.KeyPair) error {
	b.servers.tries.Add(1)
	if !b.servers.reachable.Load() {
		return fmt.Errorf("%w: staged", rediscache.ErrUnreachable)
	}
	return b.Batch.Invalidate(ctx, pairs)
}

// One row makes every answer of its batch an error without a class. The other rows must not wait for it, and it must
// not stay pending for ever.
func TestDeadLetter_PoisonousRowIsIsolatedAndBuried(t *testing.T) {
	t.Parallel()
	w := shared(t)
	const count, poison = 200, "77"
	w.fill(t, count)
	w.cfg.AttemptsMax, w.cfg.BackoffBase, w.cfg.BackoffMax = 3, 2*time.Millisecond, 10*time.Millisecond
	w.cfg.BreakerOpen = 5 * time.Millisecond
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		for _, pk := range pks {
			if pk[0] == poison {
				return nil, errors.New("staged: no class")
			}
		}
		return w.source.ReadRows(ctx, m, pks)
	})
	lead(t, w.task(t))
	w.redis(t, "SET "+w.key(77)+" stale")
	w.enqueueAll(t, count)
	w.drained(t)
	letter, ok := w.log.letter(row(77))
	if dead := w.log.dead(mappingName); !ok || dead != 1 || letter.Failure != outbox.ClassSourceUnexpected {
		t.Fatalf("%d dead letters, that of the poisonous row is %+v (%v)", dead, letter, ok)
	}
	if strings.Contains(letter.Detail, "staged") {
		t.Errorf("the detail %q quotes a driver", letter.Detail)
	}
	w.exec(t, "DELETE FROM items WHERE id = 77") // its key was removed
	w.agree(t, count)
}

func TestDeadLetter_KeyThatIsNoneOfTheTableIsBuried(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 2)
	lead(t, w.task(t))
	bad := fsm.RowRef{Mapping: mappingName, PK: `["one","two"]`}
	w.enqueue(t, row(1), bad, row(2))
	w.drained(t)
	if letter, ok := w.log.letter(bad); !ok || letter.Failure != outbox.ClassKeyInvalid {
		t.Errorf("dead letter %+v (%v), want class %s", letter, ok, outbox.ClassKeyInvalid)
	}
	w.agree(t, 2)
}

func TestDelivery_RowThatHasLostItsNameCausesAReconciliation(t *testing.T) {
	t.Parallel()
	w := shared(t)
	lead(t, w.task(t))
	w.enqueue(t, fsm.RowRef{Mapping: mappingName, PK: fsm.UnknownRow})
	w.drained(t)
	w.log.View(func(s *fsm.State) {
		if _, needed := s.NeedOf(mappingName); !needed || s.Dead(mappingName) > 0 {
			t.Errorf("a reconciliation is needed: %t; there are %d dead letters", needed, s.Dead(mappingName))
		}
	})
}

// A changed table is not a failure of its source. Its rows lose their keys, and are written again as soon as its record fits.
func TestTableChanged_InvalidatesTheKeysOfItsMappingAndRequestsAFill(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 2)
	spec := w.spec()
	spec.Key = w.prefix + "other:{id}"
	w.putMapping(t, "other", spec)
	w.redis(t, "SET "+w.key(1)+" former")
	w.redis(t, "SET "+w.key(2)+" former")
	w.exec(t, "ALTER TABLE items RENAME COLUMN v TO w")
	var looks atomic.Int64
	record := func() (m fsm.Mapping) {
		w.log.View(func(s *fsm.State) { m, _ = s.Mapping(mappingName) })
		return m
	}
	w.servers.Tables = func(_ context.Context, name string) bool {
		if looks.Add(1); name == "other" {
			return false // no more is known
		}
		w.log.Must(t, fsm.ObserveTable{Mapping: name, Index: record().Index, Changed: "column v is gone"})
		return true
	}
	task := w.task(t)
	lead(t, task)
	w.enqueue(t, row(1), fsm.RowRef{Mapping: "other", PK: row(2).PK})
	blocked := func() string {
		for _, m := range task.Stats().Mappings {
			if m.Mapping == mappingName {
				return m.Blocked
			}
		}
		return ""
	}
	harness.Until(t, "the mapping waits", func() bool { return blocked() == outbox.BlockedTableChanged })
	harness.Until(t, "the other one fails without a word in its record", func() bool {
		e, _ := w.log.event(fsm.RowRef{Mapping: "other", PK: row(2).PK})
		return e.Failure == outbox.ClassTableChanged && e.Attempts == 0
	})
	harness.Until(t, "its event settles", func() bool { _, pending := w.log.event(row(1)); return !pending })
	if changed, unchanged := w.cached(t, 1), w.cached(t, 2); changed != "" || unchanged != "former" {
		t.Errorf("the changed row has %q and the other one %q, want no key and the former value", changed, unchanged)
	}
	w.log.View(func(s *fsm.State) {
		if need, _ := s.NeedOf(mappingName); need.Fill == 0 {
			t.Errorf("got the need %+v, want a fill", need)
		}
	})
	for _, b := range task.Breakers() {
		if b.State != "closed" {
			t.Errorf("breaker %+v; the source has answered", b)
		}
	}
	w.exec(t, "ALTER TABLE items RENAME COLUMN w TO v")
	w.log.Must(t, fsm.ObserveTable{Mapping: mappingName, Index: record().Index})
	w.enqueue(t, row(1), row(2))
	w.drained(t)
	w.agree(t, 2)
}

// Readers would take the rest of a hash for a hit, so where they fill it, it can only go whole or stay whole.
func TestTableChanged_KeepsTheFieldsOfOtherProgramsInAHash(t *testing.T) {
	t.Parallel()
	for mode, waits := range map[mapping.Mode]bool{mapping.WriteIfPresent: true, mapping.WriteThrough: false} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			spec := w.spec()
			spec.Mode, spec.Encoding = mode, mapping.Hash
			w.putMapping(t, mappingName, spec)
			w.fill(t, 2)
			w.redis(t, "HSET "+w.key(1)+" id 1 v former n 0 views 17")
			w.redis(t, "HSET "+w.key(2)+" id 2 v former")
			has := func(field string) bool { return w.redis(t, "HEXISTS "+w.key(1)+" "+field) == ":1" }
			observe := func(changed fsm.Cause) {
				var record fsm.Mapping
				w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
				w.log.Must(t, fsm.ObserveTable{Mapping: mappingName, Index: record.Index, Changed: changed})
			}

			observe("the table is gone")
			w.enqueue(t, row(1), row(2))
			lead(t, w.task(t))
			harness.Until(t, "the first event is postponed or settled, and the second is settled", func() bool {
				first, isPending := w.log.event(row(1))
				_, isSecondPending := w.log.event(row(2))
				return (!isPending || first.Failure == outbox.ClassSharedHash) && !isSecondPending
			})
			if w.exists(t, w.key(2)) {
				t.Error("a hash that has only the cache's own fields is still served")
			}
			if _, isPending := w.log.event(row(1)); isPending != waits || has("v") != waits || !has("views") {
				t.Fatalf("the event is pending: %t, and the hash has its own field: %t, want %t; it has the counter: %t",
					isPending, has("v"), waits, has("views"))
			}

			observe("")
			if !waits {
				w.enqueue(t, row(1)) // as the fill does
			}
			w.drained(t)
			if got, want := w.redis(t, "HSTRLEN "+w.key(1)+" v"), fmt.Sprint(":", len("value 1")); got != want || !has("views") {
				t.Errorf("when the table is back, the value has the length %s, want %s; the hash has the counter: %t", got, want, has("views"))
			}
		})
	}
}

func TestTableChanged_InvalidatesAValueThatReadersFillAndNobodyShares(t *testing.T) {
	t.Parallel()
	w := shared(t)
	spec := w.spec()
	spec.Mode = mapping.WriteIfPresent
	w.putMapping(t, mappingName, spec)
	w.redis(t, "SET "+w.key(1)+" former")
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
	w.log.Must(t, fsm.ObserveTable{Mapping: mappingName, Index: record.Index, Changed: "the table is gone"})

	lead(t, w.task(t))
	w.enqueue(t, row(1))
	w.drained(t)
	if w.exists(t, w.key(1)) {
		t.Errorf("the key still has %q", w.cached(t, 1))
	}
}

func TestRepeats_LeaveTheirLastRoomToAdoptedCaches(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := shared(t)
	adopted, written := w.spec(), w.spec()
	adopted.Key, adopted.Mode, adopted.Columns = w.prefix+"other:{id}", mapping.Invalidate, nil
	written.Mode = mapping.WriteIfPresent
	w.putMapping(t, "adopted", adopted)
	w.putMapping(t, mappingName, written)

	const nearlyAll, batch = fsm.PendingMax / 4 * 9 / 10, 1_000
	for from := 0; from < nearlyAll; from += batch {
		settle := fsm.SettleEvents{Repeat: true}
		var record fsm.Mapping
		w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
		for i, token := range w.enqueue(t, rows(from, from+batch)...) {
			settle.Events = append(settle.Events, fsm.Settlement{Row: row(from + i), Revision: record.Revision, Token: token.Token})
		}
		w.log.Must(t, settle)
	}

	lead(t, w.task(t))
	for i, wantsRepair := range []bool{false, true} {
		w.enqueue(t, row(nearlyAll+i))
		w.drained(t)
		w.log.View(func(s *fsm.State) {
			_, isRepeated := s.Repeat(row(nearlyAll + i))
			if _, needed := s.NeedOf(mappingName); needed != wantsRepair || isRepeated == wantsRepair {
				t.Errorf("change %d needs a repair: %t, and is repeated: %t; want a repair: %t", i, needed, isRepeated, wantsRepair)
			}
		})
	}

	other := fsm.RowRef{Mapping: "adopted", PK: row(1).PK}
	w.enqueue(t, other)
	harness.Until(t, "the adopted cache has its repeat", func() (isRepeated bool) {
		w.log.View(func(s *fsm.State) { _, isRepeated = s.OldestRepeat(other.Mapping, 0) })
		return isRepeated
	})
}
