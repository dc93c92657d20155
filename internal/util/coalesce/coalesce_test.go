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
			synctest.Wait()
		}

		began := time.Now()
		got, err := group.Do(t.Context(), "", func(context.Context) (string, error) { return "response", nil })
		if got != "response" || err != nil || time.Since(began) != time.Second {
			t.Errorf("got %q, %v after %v, want the response after a second", got, err, time.Since(began))
		}
	})
}
