package sdk_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestCampaign_OutlastsARefusalThatAnOperatorCanEnd(t *testing.T) {
	pool.Parallel(t)
	for _, code := range []api.Code{api.CodeTokenInvalid, api.CodeForbidden, api.CodeLocksFull, api.CodeWaitCancelled, api.CodeInternal} {
		t.Run(string(code), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, log := start(t), &heard{}
				app := join(t, cluster, client.Logger(slog.New(slog.NewTextHandler(log, nil))))
				leadership, err := app.Election("e").Campaign(t.Context(), "")
				must(t, err)
				must(t, leadership.Resign(t.Context()))

				cluster.FailNext(math.MaxInt32, code, "/v1/batch")
				if _, err := app.Election("e").Campaign(t.Context(), "", client.NoWait()); !errors.Is(err, &client.Error{Code: code}) {
					t.Errorf("with NoWait, Campaign returns %v, want the refusal", err)
				}

				time.AfterFunc(90*time.Second, cluster.ClearFaults)
				_, err = app.Election("e").Campaign(t.Context(), "")
				must(t, err)
				if n := strings.Count(log.text.String(), "cannot campaign"); n != 2 || !log.has(string(code))() {
					t.Errorf("the log has %d warnings, want the refusal once a minute: %s", n, log.text.String())
				}
			})
		})
	}
}

func TestElection_ReturnsAMissingPermissionOnlyIfItNeverHadIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		_, err := app.Election("followed").Campaign(t.Context(), "")
		must(t, err)

		// Another client has only waited in the queue.
		follower, wasQueued := join(t, cluster, client.Name("follower")), false
		_, err = follower.Election("followed").Campaign(within(t, time.Second), "", client.OnQueued(func() { wasQueued = true }))
		if !errors.Is(err, client.ErrLockBusy) || !wasQueued {
			t.Fatalf("the follower has got %v, and has heard of its place in the queue: %t", err, wasQueued)
		}
		time.Sleep(time.Second) // in which it leaves the queue

		cluster.FailNext(math.MaxInt32, api.CodeForbidden, "/v1/batch", "/v1/elections/observe")
		inJob := make(chan error)
		must(t, follower.Go("optional", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			inJob <- errOf(follower.Election("optional").Campaign(ctx, ""))
			return nil
		}))
		for call, c := range map[string]struct {
			err   error
			waits bool
		}{
			"a job that is not essential": {<-inJob, true},
			"a new campaign":              {errOf(follower.Election("new").Campaign(within(t, time.Minute), "")), false},
			"a new observer":              {firstError(follower.Client().Observe(within(t, time.Minute), "new")), false},
			"a follower's campaign":       {errOf(follower.Election("followed").Campaign(within(t, time.Minute), "")), true},
		} {
			if !errors.Is(c.err, &client.Error{Code: api.CodeForbidden}) || errors.Is(c.err, context.DeadlineExceeded) != c.waits {
				t.Errorf("%s returns %v, want the refusal, after waiting: %t", call, c.err, c.waits)
			}
		}
		cluster.ClearFaults()
	})
}

func TestCampaign_EndsWithItsContextItsInstanceOrItsOwnMistake(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		session, err := app.Client().OpenSession(t.Context(), "ended", 0)
		must(t, err)
		must(t, session.Close(t.Context()))

		ctx := within(t, time.Hour)
		_, err = app.Election("led").Campaign(ctx, "", client.Owner("me"))
		must(t, err)
		for name, err := range map[string]error{
			"an empty name":    errOf(app.Election("").Campaign(ctx, "")),
			"a long value":     errOf(app.Election("e").Campaign(ctx, strings.Repeat("x", 5_000))),
			"a huge value":     errOf(app.Election("e").Campaign(ctx, strings.Repeat("x", 2*api.BodyBytesMax))),
			"a wrong option":   errOf(app.Election("e").Campaign(ctx, "", client.Reentrant())),
			"the same owner":   errOf(app.Election("led").Campaign(ctx, "", client.Owner("me"))),
			"a closed session": errOf(session.Election("e").Campaign(ctx, "")),
		} {
			if err == nil || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("with %s, Campaign returns %v, want an error at once", name, err)
			}
		}

		cluster.FailNext(math.MaxInt32, api.CodeTokenInvalid, "/v1/batch")
		_, err = app.Election("e").Campaign(within(t, time.Minute), "")
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, &client.Error{Code: api.CodeTokenInvalid}) {
			t.Errorf("Campaign returns %v, want the end of its context and the refusal", err)
		}

		code := make(chan int, 1)
		time.AfterFunc(time.Minute, func() { code <- app.Shutdown(t.Context()) })
		if _, err := app.Election("e").Campaign(ctx, ""); err == nil || ctx.Err() != nil {
			t.Errorf("Campaign returns %v, want an error when the instance stops", err)
		}
		<-code
	})
}

func TestElection_ReturnsARefusalThatItCannotLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		c, err := client.New(client.Config{Addrs: []string{"node:1"}, HTTPClient: cluster.HTTPClient()})
		must(t, err)
		defer c.Close()
		session, err := c.OpenSession(t.Context(), "candidate", 10*time.Minute)
		must(t, err)
		cluster.FailNext(math.MaxInt32, api.CodeTokenInvalid, "/v1/batch", "/v1/elections/observe")

		ctx := within(t, time.Minute)
		for call, err := range map[string]error{
			"Campaign": errOf(session.Election("e").Campaign(ctx, "")),
			"Observe":  firstError(c.Observe(ctx, "e")),
		} {
			if !errors.Is(err, &client.Error{Code: api.CodeTokenInvalid}) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s returns %v, want the refusal at once", call, err)
			}
		}
	})
}

func firstError(leaders iter.Seq2[client.Leader, error]) error {
	for _, err := range leaders {
		return err
	}
	return nil
}

func TestObserve_EndsIfItsNameIsTooLongForARequest(t *testing.T) {
	pool.Parallel(t)
	_, addr := listen(t)
	c, err := client.New(client.Config{Addrs: []string{addr}, Logger: harness.Logger(t)})
	must(t, err)
	defer c.Close()

	var refused *client.Error
	err = firstError(c.Observe(within(t, time.Minute), strings.Repeat("x", http.DefaultMaxHeaderBytes+8192)))
	if !errors.As(err, &refused) || refused.Status != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("Observe returns %.100v, want the status 431", errors.Unwrap(err))
	}
}
