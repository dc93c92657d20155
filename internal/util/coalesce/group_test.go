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

func TestGroupSince_SharesOnlyAResponseFromAfterTheMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group Group[int64]
		var requests atomic.Int64
		ask := func(context.Context) (int64, error) {
			time.Sleep(roundTrip)
			return requests.Add(1), nil
		}

		for round := range int64(2) {
			began := time.Now()
			time.Sleep(time.Millisecond)
			ForEach(make([]int, 300), BatchMax, func(int) {
				if got, err := group.Since(t.Context(), "", began, ask); got != round+1 || err != nil {
					t.Errorf("round %d got the response %d, %v, want its own", round+1, got, err)
				}
			})
		}
	})
}

func TestGroupSince_KeepsNoErrorAndOutlivesASenderThatGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group Group[string]
		began := time.Now()
		time.Sleep(time.Millisecond)

		errLocked := errors.New("locked")
		if _, err := group.Since(t.Context(), "", began, func(context.Context) (string, error) { return "", errLocked }); !errors.Is(err, errLocked) {
			t.Errorf("got %v, want the server's error", err)
		}

		var impatient sync.WaitGroup
		defer impatient.Wait()
		impatient.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := group.Since(ctx, "", began, func(ctx context.Context) (string, error) {
				<-ctx.Done()
				return "", ctx.Err()
			})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the caller's own deadline", err)
			}
		})
		synctest.Wait()

		got, err := group.Since(t.Context(), "", began, func(context.Context) (string, error) { return "response", nil })
		if got != "response" || err != nil {
			t.Errorf("got %q, %v, want the response", got, err)
		}
	})
}
