package httpapi

import (
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func TestAudit_HidesAKeyHoweverItsEntryIsWorded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		action, text string
		forReader    string
		mayBeSecret  bool // it names no cache that is known to have harmless keys
	}{
		{"keys.check", `users ["ann"]`, "users [hidden]", false},
		{"keys.check", `users["ann"]`, "[hidden]", true},
		{"keys.check", `removed ["ann"]`, "removed [hidden]", true},
		{"outbox.replay", `the first of users: ["ann"]`, "the first of users: [hidden]", false},
		{"outbox.replay", `row ["ann"] of users`, "[hidden]", false},
		{"cleanups.new", "cache: visit:ann", "cache: [hidden]", false},
		{"cleanups.new", "visit:ann in cache", "[hidden]", false},
	} {
		e := closedEdge(t)
		e.must(fsm.PutMapping{Name: "users", Source: "shop"})
		isSubject := c.action == "keys.check"
		if isSubject {
			e.must(fsm.RecordAudit{Action: c.action, Subject: c.text})
		} else {
			e.must(fsm.RecordAudit{Action: c.action, Subject: "something", Details: []string{c.text}})
		}

		forOperator := c.text
		if c.mayBeSecret {
			forOperator = c.forReader
		}
		for right, want := range map[string]string{"read:*": c.forReader, "operate:*": forOperator} {
			entries := into[api.Audit](t, e.as(right[:4], right).do(get, "/v1/audit", "")).Entries
			entry := entries[slices.IndexFunc(entries, func(a api.AuditEntry) bool { return a.Action == c.action })]
			got := entry.Subject
			if !isSubject {
				got = entry.Details[0]
			}
			if got != want {
				t.Errorf("%s with the right %s: got %q, want %q", c.action, right, got, want)
			}
		}
	}
}
