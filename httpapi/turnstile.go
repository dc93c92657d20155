package httpapi

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/overload"
)

const (
	crowdFrom      = 256 // requests in flight; fewer cannot delay Raft for long, unless the node is short of processor time
	turnstileWidth = 4   // per processor

	sessionsKeepaliveRoute = "/v1/sessions/keepalive"
)

// turnstile keeps the queue of Go's scheduler short. That scheduler has no priorities: if thousands of requests can run
// at once, each step of a heartbeat waits for all of them, and the leader is deposed. A turnstile lets a few requests
// through each time that the queue has gone round. The others wait in the order of their arrival, outside that queue.
//
// There are two turnstiles. New requests wait at one. The renewals of leases pass them at the other, together with the requests
// that were admitted earlier and go on after a wait.
type turnstile chan struct{}

func newTurnstile() turnstile { return make(turnstile, turnstileWidth*runtime.GOMAXPROCS(0)) }

// pass returns how long the caller has waited.
func (t turnstile) pass() time.Duration {
	began := time.Now()
	t <- struct{}{}
	runtime.Gosched()
	<-t
	return time.Since(began)
}

func (s *Server) isCrowded() bool { return s.inFlight.Load() >= crowdFrom || s.cfg.Overload.Strained() }

// takeTurn is called where many waiting requests may go on at the same moment. Finishing them is as urgent as a renewal.
// It holds nothing when it returns.
func (s *Server) takeTurn() {
	if s.isCrowded() {
		s.cfg.Overload.Waited(s.renewals.pass())
	}
}

// shed lets the API's requests wait for their turn while there is a crowd. It drops a request whose client has gone meanwhile, and
// refuses a request that has waited for too long, unless that renews leases. It follows the reading of the body, because only then
// does net/http notice a closed connection.
func (s *Server) shed(c *gin.Context) {
	route := c.FullPath()
	explainsOverload := route == clusterPath || route == whyPath
	if !s.isCrowded() || !strings.HasPrefix(route, "/v1/") || explainsOverload {
		return
	}
	renews := route == keepaliveRoute || route == sessionsKeepaliveRoute
	turnstile := s.turnstile
	if renews {
		turnstile = s.renewals
	}
	waited := turnstile.pass()
	s.cfg.Overload.Waited(waited)
	switch {
	case c.Request.Context().Err() != nil:
		s.cfg.Overload.Skipped(overload.Request)
		comeBackLater().write(c)
	case waited > overload.WaitTolerated && !renews:
		s.cfg.Overload.Shed(overload.Request)
		comeBackLater().write(c)
	}
}

func comeBackLater() *refusal {
	p := problem(api.CodeOverloaded, "nothing was applied: this node is overloaded; send the request again after retry_after_ms")
	p.RetryAfterMs = uint64((time.Second + rand.N(2*time.Second)).Milliseconds())
	return p
}
