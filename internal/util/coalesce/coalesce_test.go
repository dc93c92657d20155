package coalesce

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const roundTrip = 30 * time.Millisecond

func TestBatcher_SharesOnlyRequestsThatAreSentAfterTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type response struct {
			question int
			sent     time.Time
		}
		var requests atomic.Int64
		send := func(_ context.Context, questions []int) (all []response, _ error) {
			requests.Add(1)
			if len(questions) > BatchMax {
				t.Errorf("a request has %d questions, want at most %d", len(questions), BatchMax)
			}
			for _, question := range questions {
				all = append(all, response{question, time.Now()})
			}
			time.Sleep(roundTrip)
			return all, nil
		}

		var batcher Batcher[int, response]
		var callers sync.WaitGroup
		for question := range 300 {
			time.Sleep(time.Duration(question%2) * time.Millisecond)
			callers.Go(func() {
				began := time.Now()
				got, err := batcher.Ask(t.Context(), "", question, send)
				if err != nil || got.question != question || got.sent.Before(began) {
					t.Errorf("caller %d began at %v, and got %v, %v", question, began, got, err)
				}
			})
		}
		callers.Wait()
		if got := requests.Load(); got > 12 {
			t.Errorf("300 callers caused %d requests, want at most 12", got)
		}
	})
}

func TestGroup_CallerOutlivesAHangingRequestAndASenderThatGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group Group[string]
		hangFor := func(limit time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			_, err := group.Do(ctx, "", func(ctx context.Context) (string, error) {
				<-ctx.Done()
				return "", ctx.Err()
			})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the caller's own deadline", err)
			}
		}

		var others sync.WaitGroup
		defer others.Wait()
		for _, limit := range []time.Duration{time.Hour, time.Second} {
			others.Go(func() { hangFor(limit) })
			time.Sleep(time.Millisecond)
		}

		began := time.Now().Add(-time.Millisecond) // when the second caller came
		got, err := group.Do(t.Context(), "", func(context.Context) (string, error) { return "response", nil })
		if got != "response" || err != nil || time.Since(began) != time.Second {
			t.Errorf("got %q, %v after %v, want the response after a second", got, err, time.Since(began))
		}
	})
}

func TestGroup_RequestSharesOnlyLooksThatBeganAfterItArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group Group[int64]
		var looks atomic.Int64
		ask := func(context.Context) (int64, error) {
			number := looks.Add(1)
			time.Sleep(roundTrip)
			return number, nil
		}
		check := func(who string, ctx context.Context, share func(context.Context, string, func(context.Context) (int64, error)) (int64, error), want int64) {
			if got, err := share(ctx, "", ask); got != want || err != nil {
				t.Errorf("%s got the look %d, %v, want %d", who, got, err, want)
			}
		}

		first, during, after := WithRequest(t.Context()), WithRequest(t.Context()), WithRequest(t.Context())
		time.Sleep(time.Millisecond)
		var callers sync.WaitGroup
		callers.Go(func() { check("the first request", first, group.ForRequest, 1) })
		time.Sleep(time.Millisecond)
		late := WithRequest(t.Context())

		check("an earlier request that asks during the look", during, group.ForRequest, 1)
		callers.Wait()
		check("an earlier request that asks after the look", after, group.ForRequest, 1)
		check("a request that has arrived during the look", late, group.ForRequest, 2)
		check("a step that needs a look after its call", first, group.Do, 3)
		check("a caller without a request", t.Context(), group.ForRequest, 4)
	})
}

func TestGroup_RequestDoesNotGetAFailureThatHasEnded(t *testing.T) {
	var group Group[string]
	ctx := WithRequest(t.Context())
	_, _ = group.ForRequest(ctx, "", func(context.Context) (string, error) { return "", errors.New("unreachable") })

	got, err := group.ForRequest(ctx, "", func(context.Context) (string, error) { return "response", nil })
	if got != "response" || err != nil {
		t.Errorf("got %q, %v, want the response to a new look", got, err)
	}
}
