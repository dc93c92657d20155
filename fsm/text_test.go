package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

// In every test of this package, the text in each row that a command stores must be valid UTF-8 (I11).
func init() {
	inspectRow = func(table string, key, value any) {
		if s, found := invalidText(reflect.ValueOf(value)); found {
			panic(fmt.Sprintf("I11: row %v of %s holds %q, which is not UTF-8", key, table, s))
		}
	}
}

// invalidText returns a string in v that is not valid UTF-8. Byte slices may contain anything.
func invalidText(v reflect.Value) (string, bool) {
	switch v.Kind() {
	case reflect.String:
		return v.String(), !utf8.ValidString(v.String())
	case reflect.Struct:
		for i := range v.NumField() {
			if s, found := invalidText(v.Field(i)); found {
				return s, true
			}
		}
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			return invalidText(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		if k := v.Type().Elem().Kind(); k >= reflect.Bool && k <= reflect.Complex128 {
			return "", false
		}
		for i := range v.Len() {
			if s, found := invalidText(v.Index(i)); found {
				return s, true
			}
		}
	case reflect.Map:
		for rows := v.MapRange(); rows.Next(); {
			for _, part := range []reflect.Value{rows.Key(), rows.Value()} {
				if s, found := invalidText(part); found {
					return s, true
				}
			}
		}
	}
	return "", false
}

func TestText_CutTextNeverMakesASnapshotUnreadable(t *testing.T) {
	t.Parallel()
	service := strings.Repeat("ж", 120) + "x" // the rollout's reason contains it, and is cut at an even number of bytes
	s := fresh(t, PutService{Name: service, MaxUnavailable: 1},
		RegisterInstance{ID: "i", Session: "s", Service: service, Name: "pod", TTLMs: 1000},
		SetInstanceReady{ID: "i", Incarnation: 1},
		started(RolloutRules{Intent: RolloutRestart, Services: []string{service}}))
	must(t, s, ExpireSession{ID: "s", Generation: 1})
	tick(t, s, LostWaitDefaultMs)
	failed := 0
	s.Rollouts(0, func(p Rollout) bool {
		if p.State == RolloutFailed && len(p.Why) > ErrorBytesMax-utf8.UTFMax {
			failed++
		}
		return true
	})
	if failed != 1 {
		t.Fatal("no rollout has failed with a reason that was cut")
	}
	rereads(t, s)
}

func TestText_AuditEntryOfARestoreIsValidThoughNobodyHasCheckedIt(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	if err := rereads(t, s).Succeed(s, AuditEntry{Action: "cluster.restore", By: "\xffme", Reason: strings.Repeat("ж", ReasonBytesMax)}); err != nil {
		t.Error(err) // invalid text causes a panic: see inspectRow
	}
}

func TestText_SnapshotOfABuildThatCutCharactersIsReadable(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	s.auditEntries.put(7, AuditEntry{ID: 7, Reason: strings.Repeat("ж", 9)[:5]})
	rereads(t, s)
}

// rereads writes a snapshot of s, and returns the state that it contains.
func rereads(t *testing.T, s *State) *State {
	t.Helper()
	var b bytes.Buffer
	if err := s.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	again, err := ReadSnapshot(&b)
	if err != nil {
		t.Fatalf("the state wrote a snapshot that it cannot read: %v", err)
	}
	if again.Digest() != s.Digest() {
		t.Error("the state that was read differs from the one that was written")
	}
	return again
}
