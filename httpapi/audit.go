package httpapi

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Commands write their own audit entries. Other actions of operators are recorded here after they were done: reads of
// rows, statements and differences, kills, backups, and changes of nodes.

const (
	recordMax = 5 * time.Second
	// Repeated reads of the same object are recorded once in this time.
	repeatedReads = time.Minute
	recordedMax   = 1_000 // reads that are remembered for that purpose
)

// acts has the operations that are recorded here and change something. The others only read.
var acts = map[string]bool{
	"cluster.admit": true, "cluster.remove": true, "cluster.transfer": true, "cluster.lead": true, "cluster.finish_upgrade": true,
	"transactions.kill": true, api.OpHandOff: true,
}

// recordNow records an operation before it is done, because this node may not be able to do so afterwards: it will no
// longer lead.
func (s *Server) recordNow(ctx context.Context, op string) {
	x := exchangeOf(ctx)
	s.record(x, op)
	x.gin.Writer.(*answerWriter).told = true
}

// concerns sets the object of a request and its reason, for the audit entry.
func (x exchange) concerns(about, reason string) {
	w := x.gin.Writer.(*answerWriter)
	w.about, w.reason = about, reason
}

// record adds an audit entry for a request. If that fails, a change is not undone; the node's log then has the entry.
func (s *Server) record(x exchange, op string) {
	w, who := x.gin.Writer.(*answerWriter), x.who()
	about := cmp.Or(w.about, x.gin.Param("name"), x.gin.Param("id"), x.gin.Query("mapping"))
	if !acts[op] && !s.reads.first(readBy{who.Token, op, about}, time.Now()) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.gin.Request.Context()), recordMax)
	defer cancel()
	command := fsm.RecordAudit{Action: op, Subject: text.Clip(about, fsm.ReasonBytesMax), Reason: text.Clip(w.reason, fsm.ReasonBytesMax), WallMs: wallMs()}
	results, err := s.rep.Propose(ctx, fsm.Op{Command: command, By: fsm.Caller{Token: who.Token, Shares: who.Shares}}) // without the rights' version: they may have changed since, but the action was done
	if err != nil || results[0].Refused() {
		subject := view{}.auditEntryShown(api.AuditEntry{Action: op, Subject: about}).Subject // as for a caller without rights
		s.log.WarnContext(ctx, "could not record an action in the audit log", "action", op, "subject", subject, "token", who.name, "id", x.id(), "error", err)
	}
}

// readBy is one caller's read of one object.
type readBy struct {
	token     uint64
	op, about string
}

// reads has the reads of the last minutes.
type reads struct {
	mu   sync.Mutex
	last map[readBy]time.Time
}

// first reports whether a read is new, and remembers it.
func (r *reads) first(look readBy, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, known := r.last[look]; known && now.Sub(last) < repeatedReads {
		return false
	}
	if len(r.last) >= recordedMax {
		clear(r.last)
	}
	r.last[look] = now
	return true
}
