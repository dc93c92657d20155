package httpapi

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// awaitedLock is the lock "l" with a holder and a waiter, which belong to an application's token.
type awaitedLock struct {
	*edge
	holder, waiter string
}

func newAwaitedLock(t *testing.T) awaitedLock {
	t.Helper()
	app := closedEdge(t).as("app", "use:*")
	c := awaitedLock{edge: app, holder: app.session(), waiter: app.session()}
	into[api.Acquired](t, app.do(post, "/v1/locks/acquire", app.acquireBody(c.holder, "l", 0)))
	queueUp := fmt.Sprintf(`{"ops":[{"op":"locks.acquire","body":%s}]}`, app.acquireBody(c.waiter, "l", 600_000))
	into[api.BatchAnswer](t, app.do(post, "/v1/batch", queueUp))
	return c
}

func (c awaitedLock) handOff(by *edge, header ...string) reply {
	return by.do(post, "/v1/locks/handoff", fmt.Sprintf(`{"session":%q,"name":"l"}`, c.holder), header...)
}

// audited returns the names of the tokens whose hand-offs are in the audit.
func (c awaitedLock) audited() (names []string) {
	c.rep.View(func(st *fsm.State) {
		st.AuditEntries(0, func(a fsm.AuditEntry) bool {
			if a.Action == api.OpHandOff && a.Subject == "l" {
				names = append(names, a.Name)
			}
			return true
		})
	})
	return names
}

func TestHandOff_OfAnotherTokensLockNeedsTheLevelOperate(t *testing.T) {
	t.Parallel()
	for right, allowed := range map[string]bool{"admin:*": true, "operate:*": true, "operate:l": true, "operate:other": false, "use:*": false} {
		t.Run(right, func(t *testing.T) {
			t.Parallel()
			c := newAwaitedLock(t)
			answer := c.handOff(c.as("ada", right))
			wantStatus, wantHolder, wantAudit := http.StatusGone, c.holder, "[]"
			if allowed {
				wantStatus, wantHolder, wantAudit = http.StatusOK, c.waiter, "[ada]"
			}
			if answer.status != wantStatus {
				t.Errorf("the status is %d, want %d: %s", answer.status, wantStatus, answer.body)
			}
			if holder := into[api.Locks](t, c.do(get, "/v1/locks", "")).Locks[0].Holders[0].Session; holder != wantHolder {
				t.Errorf("%s holds the lock, want %s", holder, wantHolder)
			}
			if audit := fmt.Sprint(c.audited()); audit != wantAudit {
				t.Errorf("the audit names %s, want %s", audit, wantAudit)
			}
		})
	}
}

func TestHandOff_ThatAnOperatorRepeatsGetsItsFirstAnswer(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"once", "client/1"} {
		c := newAwaitedLock(t)
		ada := c.as("ada", "operate:l")
		first := into[api.HandedOff](t, c.handOff(ada, api.HeaderIdempotencyKey, key))
		if other := c.handOff(c.as("bob", "operate:l"), api.HeaderIdempotencyKey, key); other.status != http.StatusConflict {
			t.Errorf("another operator with the key %q gets %d: %s", key, other.status, other.body)
		}
		c.do(remove, "/v1/sessions/"+c.holder, "")
		if again := into[api.HandedOff](t, c.handOff(ada, api.HeaderIdempotencyKey, key)); again != first {
			t.Errorf("with the key %q, the answers are %+v and %+v", key, first, again)
		}
		if audit := fmt.Sprint(c.audited()); audit != "[ada]" {
			t.Errorf("with the key %q, the audit names %s", key, audit)
		}
	}
}
