package httpapi

import "runtime"

const (
	crowdFrom      = 256 // requests in flight; fewer cannot delay Raft for long
	turnstileWidth = 16  // per processor
)

// turnstile keeps the queue of Go's scheduler short. That scheduler has no priorities: if thousands of requests can run
// at once, each step of a heartbeat waits for all of them, and the leader is deposed. A turnstile lets a few requests
// through each time that the queue has gone round. The others wait in the order of their arrival, outside that queue.
type turnstile chan struct{}

func newTurnstile() turnstile { return make(turnstile, turnstileWidth*runtime.GOMAXPROCS(0)) }

// takeTurn is called where many requests may go on at the same moment. It holds nothing when it returns.
func (s *Server) takeTurn() {
	if s.inFlight.Load() < crowdFrom {
		return
	}
	s.turnstile <- struct{}{}
	runtime.Gosched()
	<-s.turnstile
}
