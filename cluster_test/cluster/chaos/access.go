package chaos

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/history"
)

const (
	users       = 3 // clients that use a token while it is revoked
	usesMax     = 200
	adminWithin = time.Minute
)

// access is the token of a round. Its secret is replaced during the round, and it is deleted at the end.
type access struct {
	run  *run
	name string
	id   uint64
	by   atomic.Pointer[harness.Cluster] // sends requests with the current secret
}

// newAccess creates the token. It returns nil if the run has ended.
func newAccess(ctx context.Context, r *run, n uint64) *access {
	a := &access{run: r, name: fmt.Sprintf("chaos-%d", n)}
	var made api.TokenVersion
	fresh := a.draw()
	if !a.admin(ctx, http.MethodPost, "", api.NewToken{Name: a.name, Rights: []string{"use:*"}, Hash: hashOf(fresh)}, &made) {
		return nil
	}
	a.id, _ = strconv.ParseUint(made.ID, 36, 64)
	a.switchTo(fresh)
	return a
}

func (a *access) draw() token.Token {
	fresh, err := harness.NewSecret(a.run.c.Key())
	if err != nil {
		a.run.complain("%v", err)
	}
	return fresh
}

func hashOf(t token.Token) string {
	hash := t.Hash()
	return hex.EncodeToString(hash[:])
}

func (a *access) switchTo(fresh token.Token) {
	fresh.ID = a.id
	a.by.Store(a.run.c.By(token.Fixed(fresh)))
}

// renew replaces the secret, and ends the old one after the clients have the new one.
func (a *access) renew(ctx context.Context) {
	fresh := a.draw()
	if a.admin(ctx, http.MethodPost, "/"+a.name+"/renew", api.RenewToken{Hash: hashOf(fresh)}, nil) {
		a.switchTo(fresh)
		a.admin(ctx, http.MethodPost, "/"+a.name+"/end-secret", nil, nil)
	}
}

// admin changes the token as an administrator. It returns false if the run has ended, or if the cluster refuses.
func (a *access) admin(ctx context.Context, method, path string, body, answer any) bool {
	ctx, cancel := context.WithTimeout(ctx, adminWithin)
	defer cancel()
	got, err := a.run.c.Caller().Do(ctx, harness.Request{Method: method, Path: "/v1/tokens" + path, Body: body})
	if err == nil {
		err = got.Into(answer)
	}
	if err != nil && ctx.Err() == nil {
		a.run.complain("%s %s: %v", method, path, err)
	}
	return err == nil
}

// revoke deletes the token while it is used, and checks that it became invalid everywhere at one moment.
func (a *access) revoke(ctx context.Context, record *history.Recorder) {
	var mu sync.Mutex
	var uses []history.Use
	var joined sync.WaitGroup
	for i := range users {
		joined.Go(func() {
			for n := range usesMax {
				u := history.Use{Call: record.Now()}
				got, err := a.by.Load().Send(ctx, a.run.c.Nodes[(i+n)%len(a.run.c.Nodes)],
					harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Key: "use-" + rand.Text(), Body: api.OpenSession{TTLMs: uint64(ttl.Milliseconds())}})
				u.Return, u.Allowed = record.Now(), got.Status == http.StatusOK
				if err != nil || !u.Allowed && got.Status != http.StatusUnauthorized {
					rest(ctx, retryEvery) // the outcome is unknown, or there is no leader
					continue
				}
				mu.Lock()
				uses = append(uses, u)
				mu.Unlock()
				if !u.Allowed {
					return
				}
			}
		})
	}
	call := record.Now()
	revoked := a.admin(ctx, http.MethodDelete, "/"+a.name, nil, nil)
	end := record.Now()
	joined.Wait()
	a.by.Load().HTTP().CloseIdleConnections()
	if !revoked {
		return
	}
	if err := history.CheckRevocation(uses, call, end); err != nil {
		a.run.complain("%s: %v", a.name, err)
	}
	a.run.revoked(uses)
}

// refusedFor reports whether a request was refused because its secret was replaced after it was sent.
func refusedFor(got harness.Answer, by, now *harness.Cluster) bool {
	return got.Status == http.StatusUnauthorized && by != now
}
