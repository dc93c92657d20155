package httpapi

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestTurnstile_OnlyACrowdWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		for range cap(e.turnstile) {
			e.turnstile <- struct{}{}
		}
		e.session()
		e.inFlight.Add(crowdFrom)
		var answered atomic.Bool
		go func() { answered.Store(e.session() != "") }()
		if synctest.Wait(); answered.Load() {
			t.Error("one of a crowd passes a full turnstile")
		}
		<-e.turnstile
		if synctest.Wait(); !answered.Load() {
			t.Error("it does not take its turn")
		}
	})
}
