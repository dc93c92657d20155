package rediscache

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// guardedAfterRemoval removes a key, and reports whether that has left a guard.
func guardedAfterRemoval(t *testing.T, s *server, target *redisTarget, key string, readers Readers) bool {
	t.Helper()
	removal := del(key, 5)
	removal.Readers = readers
	expectOutcome(t, apply(t, begin(t, target), removal), OutcomeApplied)
	if s.exists(t, key) {
		t.Errorf("%s is not removed", key)
	}
	return s.exists(t, guardOf(key))
}

// If this fails after a change of the SDK's script for leases, add the new digest to leaseScripts, and keep the former ones.
func TestReaders_OfTheSDKAreNoticed(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target := openTarget(t, s, nil)
	s.do(t, "MSET", "a", "old", "b", "old")
	if guardedAfterRemoval(t, s, target, "a", SDKReaders) || guardedAfterRemoval(t, s, target, "absent", OwnReaders) {
		t.Error("a removal takes memory although no reader needs its guard")
	}

	reader, err := redisquiesce.NewCache(s.control)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	_, err = reader.Fetch(t.Context(), "raced", time.Minute, func(context.Context) ([]byte, error) {
		removal := del("raced", 5)
		removal.Readers = OwnReaders
		_, err := begin(t, target).Apply(t.Context(), []Guarded{removal})
		return []byte("old"), err
	})
	if err != nil || s.exists(t, "raced") {
		t.Errorf("the reader has stored a row that changed while it loaded it: %v", err)
	}
	s.do(t, "SCRIPT", "FLUSH")
	if !guardedAfterRemoval(t, s, target, "c", SDKReaders) || !guardedAfterRemoval(t, s, target, "b", OwnReaders) {
		t.Error("a reader of the SDK would not learn of a change")
	}
	if guardedAfterRemoval(t, s, target, "never read", OwnReaders) {
		t.Error("a key of an adopted cache that nobody has read takes memory")
	}
}

func TestReaders_OfATypedCacheAreNoticed(t *testing.T) {
	t.Parallel()
	checkTypedReaderIsNoticed(t)
	checkTypedReaderIsNoticed(t, redisquiesce.DependsOn("any"))
}

func checkTypedReaderIsNoticed(t *testing.T, options ...redisquiesce.TypedOption) {
	s := ownServer(t)
	reader, err := redisquiesce.NewCache(s.control)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	numbers, err := redisquiesce.NewTyped(reader, "n:{id}", time.Minute, func(_ context.Context, id int) (int, error) { return id, nil }, options...)
	if err == nil {
		_, err = numbers.Get(t.Context(), 1)
	}
	if err != nil || !guardedAfterRemoval(t, s, openTarget(t, s, nil), "other", SDKReaders) {
		t.Errorf("the reader would not learn of a change: %v", err)
	}
}

func TestReaders_AccountThatCannotLookForThemLeavesGuards(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	s.do(t, "ACL", "SETUSER", "old", "on", ">secret", "~*", "+@all", "-script|exists", "-client")
	target := openTarget(t, s, func(c *Config) { c.Username, c.Password = "old", "secret" })
	for _, key := range []string{"a", "b"} {
		if !guardedAfterRemoval(t, s, target, key, SDKReaders) {
			t.Errorf("%s has no guard", key)
		}
	}
	s.do(t, "SET", "c", "value")
	read, err := target.Read(t.Context(), []KeyRequest{{Key: "c", Type: mapping.TypeString}})
	if err != nil || string(read[0].Value) != "value" {
		t.Errorf("read %v: %v", read, err)
	}
	if scriptExists, _ := target.Denied(); !scriptExists {
		t.Error("the status would not say what the account lacks")
	}
}

func TestRead_DoesNotMakeKeysLookUsed(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target := openTarget(t, s, nil)
	identity, err := target.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !hasNoTouch(identity.Version) {
		t.Skipf("Redis %s has no CLIENT NO-TOUCH", identity.Version)
	}
	s.do(t, "SET", "text", "value")
	s.do(t, "HSET", "hash", "field", "value")
	for _, key := range []string{"text", "hash"} {
		s.do(t, "RESTORE", key, 0, s.do(t, "DUMP", key), "REPLACE", "IDLETIME", 1000)
	}
	if _, err := target.Read(t.Context(), []KeyRequest{{Key: "text", Type: mapping.TypeString}, {Key: "hash", Type: mapping.TypeHash}}); err != nil {
		t.Fatal(err)
	}
	if _, err := target.Peek(t.Context(), []string{"text", "hash"}); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"text", "hash"} {
		if idle := s.control.ObjectIdleTime(t.Context(), key).Val(); idle < 999*time.Second {
			t.Errorf("%s has been idle for only %v", key, idle)
		}
	}
}

func TestPeek_LeavesOutAHashWithAHugeField(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	s.do(t, "HSET", "huge", "id", 1, "image", strings.Repeat("x", 1<<20))
	s.do(t, "HSET", "small", "id", 2)
	s.do(t, "SET", "text", "3")
	got, err := openTarget(t, s, nil).Peek(t.Context(), []string{"huge", "absent", "small", "text"})
	if err != nil {
		t.Fatal(err)
	}
	if got[0].Type != "hash" || got[0].Fields != nil || got[1].Type != "none" || len(got[2].Fields) != 1 || string(got[3].Value) != "3" {
		t.Errorf("got %.40v, want a hash without its fields, a missing key, one field, and the value 3", got)
	}
}
