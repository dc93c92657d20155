package main

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

func TestFill_GivesNoCountThatAChangeOfLeaderHasSpoiled(t *testing.T) {
	s := newServer(t, map[string]any{"GET /v1/cluster": api.Cluster{Term: 3}})
	for term, want := range map[uint64]string{3: ", 31,000 of them written now", 2: ""} {
		a := &addition{cli: &cli{getenv: func(string) string { return "" }, addrs: []string{s.URL}, timeout: time.Minute}, term: term}
		if got := a.writtenNow(t.Context(), 31_000, 60_000); got != want {
			t.Errorf("a fill that began in term %d says %q, want %q", term, got, want)
		}
	}
}

func TestOutbox_BlockedEventSaysWhatItWaitsFor(t *testing.T) {
	var out strings.Builder
	eventTable([]api.Event{{Mapping: "orders", PK: []string{"7"}, AgeMs: 5_000, Blocked: api.BlockedTargetDown}}).write(&out)
	if got := out.String(); !strings.Contains(got, "when Redis answers") || strings.Contains(got, " 0") {
		t.Errorf("got\n%s", got)
	}
}
