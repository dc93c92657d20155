package rediscache

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// leader returns a target of one process of a cluster that only this test uses.
func leader(t *testing.T, s *server, change func(*Config)) *redisTarget {
	t.Helper()
	target := openTarget(t, s, func(c *Config) {
		c.Name = keyOf(t, "cache")
		if change != nil {
			change(c)
		}
	})
	target.WriteAs(func() string { return "c-12345678" })
	return target
}

func beginInEpoch(t *testing.T, target *redisTarget, lastToken uint64) Batch {
	t.Helper()
	batch, err := target.BeginInEpoch(t.Context(), nil, lastToken)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(batch.Close)
	return batch
}

func sole(g Guarded) Guarded {
	g.Sole = true
	return g
}

// applyAlone applies writes in a batch of their own.
func applyAlone(t *testing.T, target *redisTarget, writes ...Guarded) []Outcome {
	t.Helper()
	batch := beginInEpoch(t, target, writes[0].Token)
	defer batch.Close()
	return apply(t, batch, writes...)
}

func TestEpoch_ValuesGetNoGuardAndRemovalsDo(t *testing.T) {
	t.Parallel()
	target := leader(t, shared, nil)
	a, b, c, d := keyOf(t, "a"), keyOf(t, "b"), keyOf(t, "c"), keyOf(t, "d")
	for _, value := range []string{"first", "second"} {
		expectAll(t, applyAlone(t, target, sole(set(a, 7, value)), sole(set(b, 7, value+"b"))), OutcomeApplied)
		if shared.get(t, a) != value || shared.get(t, b) != value+"b" {
			t.Fatalf("the keys have %q and %q, want %q", shared.get(t, a), shared.get(t, b), value)
		}
	}
	mixed := []Guarded{sole(withTTL(set(a, 7, "third"), time.Hour)), sole(hash(c, 7, text("f", "v"))), sole(del(b, 7)), sole(set(d, 7, "d"))}
	expectAll(t, applyAlone(t, target, mixed...), OutcomeApplied)
	if shared.get(t, a) != "third" || shared.fields(t, c)["f"] != "v" || shared.exists(t, b) || shared.get(t, d) != "d" {
		t.Error("a write of the mixed batch is missing")
	}
	for key, want := range map[string]bool{a: false, b: true, c: false, d: false} {
		if shared.exists(t, guardOf(key)) != want {
			t.Errorf("%s: has a guard: %t, want %t", key, !want, want)
		}
	}
	// The row comes back, and no event has been logged meanwhile.
	expectAll(t, applyAlone(t, target, sole(set(a, 7, "fourth")), sole(set(b, 7, "back"))), OutcomeApplied)
	if ttl := shared.control.PTTL(t.Context(), a).Val(); shared.get(t, b) != "back" || ttl > 0 {
		t.Errorf("the row that came back has %q, and the other key expires in %v", shared.get(t, b), ttl)
	}
}

func TestEpoch_WriteThatBeganBeforeAnotherWritersIsRefused(t *testing.T) {
	t.Parallel()
	former, next, key := leader(t, shared, nil), leader(t, shared, nil), keyOf(t, "k")
	withoutGuard, withGuard := beginInEpoch(t, former, 7), beginInEpoch(t, former, 7)
	expectAll(t, applyAlone(t, next, sole(set(key, 7, "new"))), OutcomeApplied)
	expectAll(t, apply(t, withoutGuard, sole(set(key, 7, "old"))), OutcomeEpochOver)
	expectAll(t, apply(t, withGuard, set(key, 6, "old")), OutcomeEpochOver)
	if got := shared.get(t, key); got != "new" {
		t.Errorf("the key has %q", got)
	}
}

func TestEpoch_WriterThatKnowsFewerTokensGetsNoneForAWhile(t *testing.T) {
	t.Parallel()
	former, next, key := leader(t, shared, nil), leader(t, shared, nil), keyOf(t, "k")
	expectAll(t, applyAlone(t, next, sole(set(key, 9, "old rule"))), OutcomeApplied)
	expectAll(t, applyAlone(t, next, sole(set(key, 10, "new rule"))), OutcomeApplied)
	if _, err := former.BeginInEpoch(t.Context(), nil, 9); !errors.Is(err, errLaterWriter) {
		t.Errorf("the former leader begins: %v", err)
	}
	shared.do(t, "HINCRBY", next.epochKey(), "s", -int(defaultGuardTTL.Seconds())-2)
	expectAll(t, applyAlone(t, former, sole(set(key, 9, "from a copy of all nodes"))), OutcomeApplied)
}

func TestEpoch_WriterWhoseTokenStaysKeepsAFormerOneOut(t *testing.T) {
	t.Parallel()
	former, next, key := leader(t, shared, nil), leader(t, shared, nil), keyOf(t, "k")
	expectAll(t, applyAlone(t, next, sole(set(key, 10, "first"))), OutcomeApplied)
	shared.do(t, "HINCRBY", next.epochKey(), "s", -int(defaultGuardTTL.Seconds())-2)
	expectAll(t, applyAlone(t, next, sole(set(key, 10, "a minute later"))), OutcomeApplied)
	if _, err := former.BeginInEpoch(t.Context(), nil, 9); !errors.Is(err, errLaterWriter) {
		t.Errorf("the former leader begins: %v", err)
	}
}

func TestEpoch_EndsWithAWriteWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target, key := leader(t, s, nil), keyOf(t, "k")
	late, broken := beginInEpoch(t, target, 7), beginInEpoch(t, target, 7) // late stands for the packet of broken
	s.do(t, "CLIENT", "KILL", "ID", partsOf(broken)[0].conn.ClientID(t.Context()).Val())
	_, err := broken.Apply(t.Context(), []Guarded{sole(set(key, 7, "old"))})
	expectOver(t, err, ErrUnreachable)
	expectAll(t, applyAlone(t, target, sole(set(key, 7, "new"))), OutcomeApplied)
	expectAll(t, apply(t, late, sole(set(key, 7, "old"))), OutcomeEpochOver)
}

func TestEpoch_ThatRedisHasLostIsNeverResumed(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target, key := leader(t, s, nil), keyOf(t, "k")
	before := beginInEpoch(t, target, 7)
	expectAll(t, applyAlone(t, target, sole(set(key, 7, "first"))), OutcomeApplied)
	s.do(t, "FLUSHALL")
	if applyAlone(t, target, sole(set(key, 7, "new")))[0] != OutcomeApplied { // a kept batch notices the loss only now
		expectAll(t, applyAlone(t, target, sole(set(key, 7, "new"))), OutcomeApplied)
	}
	expectAll(t, apply(t, before, sole(set(key, 7, "old"))), OutcomeEpochOver)
}

func TestEpoch_GuardsOfReadersAndForeignKeysAreRespected(t *testing.T) {
	t.Parallel()
	target := leader(t, shared, nil)
	leased, invalidated, foreign, plain := keyOf(t, "leased"), keyOf(t, "invalidated"), keyOf(t, "foreign"), keyOf(t, "plain")
	shared.do(t, "RPUSH", foreign, "job")
	expectOutcome(t, applyAlone(t, target, sole(set(plain, 7, "v")), sole(set(foreign, 7, "v"))), OutcomeApplied, OutcomeWrongType)

	batch := beginInEpoch(t, target, 7)
	shared.do(t, "HSET", guardOf(leased), "l", "reader", "x", "1")
	if err := begin(t, target).Invalidate(t.Context(), pair(invalidated)); err != nil {
		t.Fatal(err)
	}
	outcomes := apply(t, batch, sole(set(leased, 7, "v")), sole(set(invalidated, 7, "v")), sole(set(plain, 7, "w")))
	expectOutcome(t, outcomes, OutcomeApplied, OutcomeBeganBeforeInvalidate, OutcomeApplied)
	if guard := shared.fields(t, guardOf(leased)); guard["l"] != "" || guard["t"] != "7" || shared.exists(t, guardOf(plain)) {
		t.Errorf("the guard of the leased key is %v, or the plain key has one", guard)
	}

	replacing := sole(set(foreign, 7, "v"))
	replacing.Write.Replace = true
	expectAll(t, applyAlone(t, target, replacing), OutcomeApplied)
}

func TestEpoch_ServerWithoutFreeMemoryKeepsItsKeysRight(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target, key := leader(t, s, nil), keyOf(t, "k")
	for _, policy := range []string{"noeviction", "volatile-lru"} {
		s.do(t, "SET", key, "old")
		s.do(t, "CONFIG", "SET", "maxmemory-policy", policy)
		s.do(t, "CONFIG", "SET", "maxmemory", "1")
		expectOutcome(t, applyAlone(t, target, sole(set("absent", 7, "new")), sole(set(key, 7, "new"))), OutcomeNoRoom, OutcomeApplied)
		if s.get(t, key) != "new" || s.exists(t, "absent") {
			t.Errorf("%s: the key is old, or another one was added", policy)
		}
		if expectAll(t, applyAlone(t, target, sole(del(key, 7))), OutcomeApplied); s.exists(t, key) {
			t.Errorf("%s: the key is not removed", policy)
		}
		s.do(t, "CONFIG", "SET", "maxmemory", "0")
	}
}

func TestEpoch_IsRemovedWithTheMarker(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target := leader(t, s, nil)
	beginInEpoch(t, target, 7).Close()
	id, err := target.Identity(t.Context())
	markers, unread := target.Markers(t.Context(), "c1", nil)
	if err = errors.Join(err, unread); err != nil || !s.exists(t, target.epochKey()) {
		t.Fatalf("there is no epoch: %v", err)
	}
	if _, err := target.SwapMarker(t.Context(), id, markers[0], ""); err != nil || s.exists(t, target.epochKey()) {
		t.Errorf("the epoch stays: %v", err)
	}
}

// Accounts that were made for an earlier release lack EXISTS and MSET, and some lack the keys of markers.
func TestEpoch_AccountsWithFewerRightsStillWrite(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	m, err := mapping.Compile(mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, Target: "c", Key: "order:{id}", Way: mapping.WayBinlog,
		Mode: mapping.WriteThrough, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}}}, 1, []mapping.Column{id})
	if err != nil {
		t.Fatal(err)
	}
	grants := strings.Fields(strings.Replace(openTarget(t, s, nil).Grants("app", m), passwordPlaceholder, ">secret", 1))
	for without, usesMSET := range map[string]bool{"": true, "+exists": false, "+mset": false, "~" + markerPrefix + "*": false} {
		var args []any
		for _, word := range slices.DeleteFunc(slices.Clone(grants), func(word string) bool { return word == without }) {
			args = append(args, word)
		}
		s.do(t, args...)
		s.do(t, "FLUSHALL")
		s.do(t, "CONFIG", "RESETSTAT")
		batch := beginInEpoch(t, leader(t, s, func(c *Config) { c.Username, c.Password = "app", "secret" }), 7)
		write := set("order:1", 7, "v")
		if write.Sole = batch.InEpoch(); write.Sole == strings.HasPrefix(without, "~") {
			t.Errorf("without %q: in an epoch: %t", without, write.Sole)
		}
		expectAll(t, apply(t, batch, write), OutcomeApplied)
		used := strings.Contains(s.control.Info(t.Context(), "commandstats").Val(), "cmdstat_mset:calls=1")
		if s.get(t, "order:1") != "v" || s.exists(t, guardOf("order:1")) == write.Sole || used != usesMSET {
			t.Errorf("without %q: guard %t, MSET %t", without, s.exists(t, guardOf("order:1")), used)
		}
	}
}

func TestKept_BatchIsUsedAgainOnlyWhileItIsFreshAndSettled(t *testing.T) {
	t.Parallel()
	target, key := leader(t, shared, nil), keyOf(t, "k")
	// next closes a batch of some age, and reports whether the next one has its connection and clock.
	next := func(age time.Duration, write Guarded) bool {
		batch := beginInEpoch(t, target, 7)
		p := partsOf(batch)[0]
		apply(t, batch, write)
		p.began = time.Now().Add(-age)
		batch.Close()
		if _, err := batch.Apply(t.Context(), []Guarded{set(key, 7, "closed")}); !errors.Is(err, ErrBatchOver) {
			t.Errorf("a closed batch applies: %v", err)
		}
		following := beginInEpoch(t, target, 7)
		defer following.Close()
		return partsOf(following)[0] == p
	}
	const justBegun = -time.Hour // however slow the machine is
	shared.do(t, "RPUSH", key+"foreign", "job")
	for name, c := range map[string]struct{ kept, want bool }{
		"settled":     {next(justBegun, sole(set(key, 7, "v"))), true},
		"old":         {next(keptMax, sole(set(key, 7, "v"))), false},
		"refused":     {next(justBegun, sole(set(key+"foreign", 7, "v"))), false},
		"with guards": {next(justBegun, set(key, 7, "v")), false},
	} {
		if c.kept != c.want {
			t.Errorf("%s: kept is %t", name, c.kept)
		}
	}
}

func TestBackdate_KeepsTheRulesOfAnEarlierBegin(t *testing.T) {
	t.Parallel()
	target, successor := leader(t, shared, nil), leader(t, shared, nil)
	a, b := keyOf(t, "a"), keyOf(t, "b")
	beforeEpoch := time.Now()
	beginInEpoch(t, target, 7).Close()
	readAt := time.Now()
	invalidate(t, target, b)
	afterFence(t, target).Close()

	batch := beginInEpoch(t, target, 7)
	if batch.Backdate(beforeEpoch) || begin(t, target).Backdate(readAt) {
		t.Error("a row may be written that was read outside the epoch")
	}
	if !batch.Backdate(readAt) {
		t.Fatal("a row that was read in the epoch may not be written")
	}
	outcomes := apply(t, batch, sole(set(a, 7, "read")), sole(set(b, 7, "read")))
	if want := []Outcome{OutcomeApplied, OutcomeBeganBeforeInvalidate}; !slices.Equal(outcomes, want) {
		t.Errorf("the outcomes are %v, want %v", outcomes, want)
	}
	batch.Close()

	readAt = time.Now()
	expectAll(t, applyAlone(t, successor, sole(set(a, 7, "newer"))), OutcomeApplied)
	if beginInEpoch(t, target, 7).Backdate(readAt) {
		t.Error("a row may be written that was read before another leader wrote")
	}

	readAt = time.Now()
	batch = beginInEpoch(t, target, 7)
	partsOf(batch)[0].began = readAt.Add(defaultDeadline/2 + time.Millisecond)
	if batch.Backdate(readAt) {
		t.Error("a row may be written that was read more than half a deadline ago")
	}
}
