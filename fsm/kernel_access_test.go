package fsm

import (
	"fmt"
	"slices"
	"testing"
)

// as applies a command that a caller has sent.
func as(s *State, by Caller, c Command) Result {
	results, _ := s.Apply(s.Term()|1, Entry{Now: s.Now(), Ops: []Op{{Command: c, By: by}}})
	return results[0]
}

func secret(b byte) []byte { return slices.Repeat([]byte{b}, secretHashBytes) }

// newCaller creates a token, and returns a caller that uses it.
func newCaller(t *testing.T, s *State, id uint64, name string) Caller {
	t.Helper()
	r := do(s, NewToken{ID: id, Name: name, Rights: []string{"use:*"}, Hash: secret(1)})
	if r.Refused() {
		t.Fatalf("%+v", r)
	}
	return Caller{Token: r.Token.ID, Rights: r.Token.Version}
}

func refusedWith(t *testing.T, want Code, r Result) {
	t.Helper()
	if r.Code != want {
		t.Errorf("refused with %q, want %q: %s", r.Code, want, r.Detail)
	}
}

// If a token is revoked or its rights change after a request was admitted, the request does nothing when it is applied.
// Neither does a retry of a request whose result is stored.
func TestAccess_WhatWasLetInByFormerRightsDoesNothing(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]Command{
		"revoked": DeleteToken{Name: "shop"}, "fewer rights": SetTokenRights{Name: "shop", Rights: []string{"read:shop"}},
	} {
		s := fresh(t)
		by := newCaller(t, s, TokenIDMin, "shop")
		key := &Key{ID: "k"}
		open := Entry{Ops: []Op{{Command: OpenSession{ID: "s", TTLMs: 1000}, By: by, Key: key}}}
		if r, _ := s.Apply(1, open); r[0].Refused() {
			t.Fatalf("%+v", r[0])
		}
		do(s, change)
		before := s.Digest()
		refusedWith(t, CodeRightsChanged, as(s, by, AcquireLock{Session: "s", Wants: want("a")}))
		if r, _ := s.Apply(1, open); r[0].Code != CodeRightsChanged {
			t.Errorf("%s: a retry is answered with %+v", name, r[0])
		}
		if s.Digest() != before {
			t.Errorf("%s: the state changed", name)
		}
	}
}

// Adding or ending a secret changes no rights, so requests under way continue.
func TestAccess_RenewalInterruptsNothing(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	by := newCaller(t, s, TokenIDMin, "shop")
	for _, c := range []Command{RenewToken{Name: "shop", Hash: secret(2)}, EndTokenSecret{Name: "shop"}, RenewToken{Name: "shop", Hash: secret(3)}} {
		if r := do(s, c); r.Refused() {
			t.Fatalf("%+v", r)
		}
		if r := as(s, by, OpenSession{ID: fmt.Sprintf("%T", c) + fmt.Sprint(s.Token()), TTLMs: 1000}); r.Refused() {
			t.Errorf("after %T: %+v", c, r)
		}
	}
	refusedWith(t, CodeTokenRenewed, do(s, RenewToken{Name: "shop", Hash: secret(4)}))
	if v, _ := s.AccessToken(by.Token); len(v.Secrets) != 2 || v.Secrets[0].Hash[0] != 2 || v.Secrets[1].Hash[0] != 3 {
		t.Errorf("the secrets are %v", v.Secrets)
	}
}

func TestAccess_SessionsServeTheirOwnTokenAlone(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	shop, thief := newCaller(t, s, TokenIDMin, "shop"), newCaller(t, s, TokenIDMin+1, "thief")
	as(s, shop, OpenSession{ID: "s", TTLMs: 1000})
	token := as(s, shop, AcquireLock{Session: "s", Wants: want("a")}).Lock.Grants[0].Token
	for _, by := range []Caller{thief, {Token: CallerAnonymous}} {
		for _, c := range []Command{
			AcquireLock{Session: "s", Wants: want("b")}, ReleaseLock{Session: "s", Locks: []HeldLock{{"a", token}}},
			ConfirmLock{Session: "s", Locks: []HeldLock{{"a", token}}},
			DowngradeLock{Session: "s", Name: "a", Token: token}, HandOffLock{Session: "s", Name: "a", Token: token},
			SetLockValue{Session: "s", Name: "a", Token: token, Value: "mine"},
		} {
			refusedWith(t, CodeSessionNotFound, as(s, by, c))
		}
	}
	if r := as(s, shop, ReleaseLock{Session: "s", Locks: []HeldLock{{"a", token}}}); r.Refused() {
		t.Errorf("%+v", r)
	}
}

// Two tokens may use the same idempotency key: it counts as two keys.
func TestAccess_CallersHaveIdempotencyKeysOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	for i, by := range []Caller{newCaller(t, s, TokenIDMin, "a"), newCaller(t, s, TokenIDMin+1, "b"), {Token: CallerAnonymous}, {}} {
		for _, key := range []Key{{ID: "k", Fingerprint: uint64(i)}, {Client: "c", Seq: 1, Fingerprint: uint64(i)}} {
			results, _ := s.Apply(1, Entry{Ops: []Op{{Command: OpenSession{ID: fmt.Sprint(i, key.Client), TTLMs: 1000}, Key: &key, By: by}}})
			if results[0].Refused() {
				t.Errorf("caller %d: %+v", i, results[0])
			}
		}
	}
}

// One token can use half of the capacity, and no more, also after a restart. Other tokens still find room.
func TestAccess_OneTokenLeavesRoomForTheOthers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what  string
		limit int
		add   func(session string, i int) Command
	}{
		{"sessions", few.sessions / 2, func(_ string, i int) Command { return OpenSession{ID: fmt.Sprint("x", i), TTLMs: 1000} }},
		{"instances", few.sessions/2 - 1, func(_ string, i int) Command {
			return RegisterInstance{ID: fmt.Sprint("x", i), Session: fmt.Sprint("x", i), Service: "v", Name: fmt.Sprint("x", i), TTLMs: 1000}
		}},
		{"locks", few.locks / 2, func(session string, i int) Command {
			return AcquireLock{Session: session, Wants: want(fmt.Sprint("x", i))}
		}},
		{"tickets", few.tickets / 2, func(session string, _ int) Command {
			return AcquireLock{Session: session, Wants: want("held"), WaitMs: 1000}
		}},
		{"events", few.pending / 2, func(_ string, i int) Command {
			return EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: fmt.Sprint("x", i)}}}
		}},
		{"prepared events", few.pending / 2, func(_ string, i int) Command {
			return PrepareEvents{Source: "s", TTLMs: PreparedTTLMinMs, Events: []RowRef{{Mapping: "m", PK: fmt.Sprint("x", i)}}}
		}},
	} {
		s := fewFresh(t, PutMapping{Name: "m", Source: "s"}, OpenSession{ID: "other", TTLMs: 1000}, AcquireLock{Session: "other", Wants: want("held")})
		greedy, modest := newCaller(t, s, TokenIDMin, "greedy"), newCaller(t, s, TokenIDMin+1, "modest")
		if c.what != "sessions" {
			as(s, greedy, OpenSession{ID: "greedy", TTLMs: 1000})
			as(s, modest, OpenSession{ID: "modest", TTLMs: 1000})
		}
		for i := range c.limit {
			if r := as(s, greedy, c.add("greedy", i)); r.Refused() {
				t.Fatalf("%s: %d of %d: %+v", c.what, i, c.limit, r)
			}
		}
		s = throughSnapshot(t, s)
		s.capacity = few
		refusedWith(t, CodeTokenShare, as(s, greedy, c.add("greedy", c.limit)))
		if r := as(s, modest, c.add("modest", c.limit)); r.Refused() {
			t.Errorf("%s: another token finds no room: %+v", c.what, r)
		}
	}
}

// A restore does not bring back a token that was revoked. Only a cluster without tokens gets those of the backup,
// because the applications of the backup use them.
func TestAccess_RestoreKeepsTheTokensOfTheCluster(t *testing.T) {
	t.Parallel()
	backup := fresh(t)
	newCaller(t, backup, TokenIDMin, "revoked")
	for _, c := range []struct{ present, want []string }{{nil, []string{"revoked"}}, {[]string{"new"}, []string{"new"}}} {
		present, restored := fresh(t), throughSnapshot(t, backup)
		for i, name := range c.present {
			newCaller(t, present, TokenIDMin+1+uint64(i), name)
		}
		if err := restored.Succeed(present, AuditEntry{Action: "cluster.restore"}); err != nil {
			t.Fatal(err)
		}
		var got []string
		throughSnapshot(t, restored).AccessTokens(func(v AccessToken) bool { got = append(got, v.Name); return true })
		if !slices.Equal(got, c.want) {
			t.Errorf("with tokens %v the cluster has %v after a restore, want %v", c.present, got, c.want)
		}
	}
}

// Each change of a rule by a caller has an audit entry. A command that changes nothing has none.
func TestAccess_EveryChangeOfARuleIsInTheAudit(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	by := newCaller(t, s, TokenIDMin, "ops")
	entries := func() (n int) {
		s.AuditEntries(0, func(AuditEntry) bool { n++; return true })
		return n
	}
	for _, c := range []Command{
		PutService{Name: "v"}, PutMapping{Name: "m", Source: "s", Target: "t"}, PutSchedule{Mapping: "m", Cron: "0 3 * * *", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}},
		StartReconciliation{Mapping: "m", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}},
		DeleteSchedule{Mapping: "m"}, DeleteService{Name: "v"},
	} {
		before := entries()
		if r := as(s, by, c); r.Refused() {
			t.Fatalf("%T: %+v", c, r)
		}
		if got := entries(); got != before+1 {
			t.Errorf("%T wrote %d entries", c, got-before)
		}
	}
	before := entries()
	as(s, by, PutMapping{Name: "m", Source: "s", Target: "t"})
	do(s, PutMapping{Name: "other", Source: "s"})
	if entries() != before {
		t.Error("an unchanged mapping, or what the cluster did, is in the audit")
	}
}

func TestAccess_AuditNamesTheCaller(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	by := newCaller(t, s, TokenIDMin, "ops")
	as(s, by, RecordAudit{Action: "rows.read", Subject: "orders/7"})
	as(s, by, DeleteToken{Name: "ops"})
	for _, want := range []string{"token.delete", "rows.read"} {
		var newest AuditEntry
		s.AuditEntries(0, func(a AuditEntry) bool { newest = a; return a.Action != want })
		if newest.Token != by.Token || newest.Name != "ops" {
			t.Errorf("%s was done by %d %q", newest.Action, newest.Token, newest.Name)
		}
	}
}
