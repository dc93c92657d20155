package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// The most frequent requests have a shortcut. The general code decodes a body into a tree, checks that against its
// schema and decodes it again into its type. For the two requests of a lock, this costs more than applying them. The
// shortcut handles requests in a simple form, with the same planning, fingerprints and results. All other requests use
// the general code. Keepalives have a shortcut for another reason: see fastKeepalive.

// fast handles a request if it has a shortcut, and passes on all others.
func (s *Server) fast(c *gin.Context) {
	serve, busy := s.busy[c.FullPath()]
	if busy && c.Request.Method == http.MethodPost && c.Request.URL.RawQuery == "" && c.GetHeader(api.HeaderIfMatch) == "" && serve(c) {
		c.Abort()
		return
	}
	c.Next()
}

func (s *Server) busyPaths() map[string]func(*gin.Context) bool {
	return map[string]func(*gin.Context) bool{
		"/v1/locks/acquire": s.fastAcquire, "/v1/locks/release": s.fastRelease, "/v1/batch": s.fastBatch,
		keepaliveRoute: s.fastKeepalive,
	}
}

func (s *Server) fastAcquire(c *gin.Context) bool {
	l := lean{b: rawBody(c)}
	b := l.acquire()
	key, p := exchange{c}.key()
	if !l.end() || p != nil {
		return false
	}
	var a *answer[api.Acquired]
	var err error
	if b.Ticket != 0 {
		a, err = s.reattach(exchange{c}.context(), &b)
	} else {
		var command fsm.Command
		if command, err = acquireCommand(&b); err != nil {
			return false
		}
		a, err = s.acquireBy(exchange{c}.context(), &b, fsm.Op{Command: command, Key: key})
	}
	if err != nil {
		s.fastProblem(c, err)
		return true
	}
	body := make([]byte, 0, 256)
	writeFast(c, a.Status, a.Index, appendAcquired(body, a.Body))
	return true
}

func (s *Server) fastRelease(c *gin.Context) bool {
	l := lean{b: rawBody(c)}
	b := l.release()
	if !l.end() {
		return false
	}
	key, p := exchange{c}.key()
	command, err := releaseCommand(&b)
	if err != nil || p != nil {
		return false
	}
	r, err := s.propose(exchange{c}.context(), fsm.Op{Command: command, Key: key})
	if err != nil {
		s.fastProblem(c, err)
		return true
	}
	writeFast(c, http.StatusNoContent, r.Index, nil)
	return true
}

func (s *Server) fastProblem(c *gin.Context, err error) {
	s.refusalOf(exchange{c}.context(), err).write(c)
}

func writeFast(c *gin.Context, status int, index uint64, body []byte) {
	h := c.Writer.Header()
	if index != 0 {
		h[api.HeaderIndex] = []string{strconv.FormatUint(index, 10)}
	}
	if body == nil {
		c.Writer.WriteHeader(status)
		c.Writer.WriteHeaderNow()
		return
	}
	h["Content-Type"] = contentJSON
	c.Writer.WriteHeader(status)
	_, _ = c.Writer.Write(append(body, '\n')) // if the client has left, nobody needs the answer
}

var contentJSON = []string{api.ContentJSON}

// fastBatch differs from batch only in parsing and encoding. Operations that are not in the simple form are planned by
// the general code, one by one.
func (s *Server) fastBatch(c *gin.Context) bool {
	l := lean{b: rawBody(c)}
	ops := l.batch()
	key, p := exchange{c}.key()
	if !l.end() || p != nil || len(ops) == 0 || len(ops) > api.BatchOpsMax {
		return false
	}
	ctx := exchange{c}.context()
	results, err := s.applyBatch(ctx, key, ops, s.fastCommand)
	if err != nil {
		s.fastProblem(c, err)
		return true
	}
	var index uint64
	body := make([]byte, 0, 64+128*len(results))
	body = append(body, `{"results":[`...)
	for i, r := range results {
		if i > 0 {
			body = append(body, ',')
		}
		body = s.appendResult(body, ops[i].Op, r)
		index = max(index, r.index())
	}
	writeFast(c, http.StatusOK, index, append(body, `]}`...))
	return true
}

func (s *Server) fastCommand(ctx context.Context, o api.BatchOp) (fsm.Command, error) {
	l := lean{b: o.Body}
	var command fsm.Command
	var err error
	switch {
	case o.ID != "" || o.IfMatch != 0:
		return s.commandOf(ctx, o)
	case o.Op == api.OpAcquire:
		b := l.acquire()
		if !l.end() || b.Ticket != 0 {
			return s.commandOf(ctx, o)
		}
		command, err = acquireCommand(&b)
	case o.Op == api.OpRelease:
		b := l.release()
		if !l.end() {
			return s.commandOf(ctx, o)
		}
		command, err = releaseCommand(&b)
	case o.Op == api.OpEnqueue: // checking a thousand events against their schema would cost more than everything else
		b := l.enqueue()
		if !l.end() || len(b.Events) == 0 || len(b.Events) > api.EventsMax {
			return s.commandOf(ctx, o)
		}
		var events fsm.EnqueueEvents
		events.Events, events.Spans, err = s.rowsOf(ctx, b.Events)
		command = events
	default:
		return s.commandOf(ctx, o)
	}
	if err != nil {
		return s.commandOf(ctx, o)
	}
	return command, nil
}

// appendResult appends one result of a batch, with the same bytes as encoding/json for api.BatchResult.
func (s *Server) appendResult(b []byte, op string, r opResult) []byte {
	head := func(status int) []byte {
		return appendField(appendField(append(b, '{'), `"status":`, uint64(status)), `,"index":`, r.applied.Index)
	}
	switch {
	case r.refused != nil || r.applied.Refused():
	case op == api.OpRelease:
		return append(head(http.StatusNoContent), '}')
	case op == api.OpAcquire:
		a, status := s.acquired(r.applied)
		return append(appendAcquired(append(head(status), `,"body":`...), a), '}')
	case op == api.OpEnqueue:
		return append(appendEnqueued(append(head(http.StatusOK), `,"body":`...), r.applied.Outbox.Tokens), '}')
	}
	return append(b, raw(s.batchResult(op, r))...)
}

func appendField(b []byte, name string, n uint64) []byte {
	return strconv.AppendUint(append(b, name...), n, 10)
}

// appendAcquired appends the same bytes as encoding/json.
func appendAcquired(b []byte, a api.Acquired) []byte {
	if len(a.Deadlock) > 0 || a.Unconfirmed {
		return append(b, raw(a)...)
	}
	b = append(b, '{')
	comma := ""
	if len(a.Grants) > 0 {
		b = append(b, `"grants":[`...)
		for i, g := range a.Grants {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendField(appendText(append(b, `{"name":`...), g.Name), `,"token":`, g.Token)
			if g.Count > 0 {
				b = appendField(b, `,"count":`, g.Count)
			}
			b = append(b, '}')
		}
		b, comma = append(b, ']'), ","
	}
	for _, f := range [...]struct {
		name string
		n    uint64
	}{{`"lease_remaining_ms":`, a.LeaseRemainingMs}, {`"ticket":`, a.Ticket}, {`"position":`, uint64(a.Position)}} {
		if f.n > 0 {
			b, comma = appendField(append(b, comma...), f.name, f.n), ","
		}
	}
	if a.Holder != "" {
		b = appendText(append(append(b, comma...), `"holder":`...), a.Holder)
		b = appendField(b, `,"holder_token":`, a.HolderToken)
	}
	return append(b, '}')
}

// appendText appends a string. encoding/json encodes strings that need escapes.
func appendText(b []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c >= 0x80 || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			quoted, err := json.Marshal(text)
			if err != nil {
				panic(err) // impossible for a string
			}
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}

// The bodies, field by field. Limits are those of the schema; values beyond them are left to the general code.

func (l *lean) acquire() (b api.AcquireLocks) {
	l.object(func(name []byte) int {
		switch string(name) {
		case "session":
			b.Session = l.text(api.IDBytesMax)
			return 0
		case "locks":
			l.array(func() { b.Locks = append(b.Locks, l.wanted()) })
			if len(b.Locks) > api.LocksMax {
				l.fail()
			}
			return 1
		case "wait_ms":
			b.WaitMs = l.number(api.WaitMaxMs)
			return 2
		case "claim_ms":
			b.ClaimMs = l.number(api.WaitMaxMs)
			return 3
		case "owner":
			b.Owner = l.text(api.NameBytesMax)
			return 4
		case "reentrant":
			b.Reentrant = l.bool()
			return 5
		case "lock_delay_ms":
			b.LockDelayMs = l.number(api.LockDelayMaxMs)
			return 6
		case "value":
			b.Value = l.text(api.ValueBytesMax)
			return 7
		case "ticket":
			b.Ticket = l.number(api.TokenMax)
			return 8
		}
		return -1
	})
	return b
}

func (l *lean) wanted() (w api.LockWanted) {
	l.object(func(name []byte) int {
		switch string(name) {
		case "name":
			w.Name = l.text(api.NameBytesMax)
			return 0
		case "mode":
			w.Mode = l.text(len(api.ModeExclusive))
			if _, known := lockModes[w.Mode]; !known || w.Mode == "" {
				l.fail()
			}
			return 1
		case "permits":
			w.Permits = l.number(api.PermitsMax)
			return 2
		case "limit":
			w.Limit = l.number(api.PermitsMax)
			return 3
		}
		return -1
	})
	return w
}

func (l *lean) release() (b api.ReleaseLocks) {
	l.object(func(name []byte) int {
		switch string(name) {
		case "session":
			b.Session = l.text(api.IDBytesMax)
			return 0
		case "locks":
			l.array(func() { b.Locks = append(b.Locks, l.grant()) })
			return 1
		}
		return -1
	})
	if b.Session == "" || len(b.Locks) == 0 || len(b.Locks) > api.LocksMax {
		l.fail()
	}
	return b
}

func (l *lean) grant() (g api.Grant) {
	l.object(func(name []byte) int {
		switch string(name) {
		case "name":
			g.Name = l.text(api.NameBytesMax)
			return 0
		case "token":
			g.Token = l.number(api.TokenMax)
			return 1
		}
		return -1
	})
	if g.Name == "" || g.Token == 0 {
		l.fail()
	}
	return g
}

func (l *lean) batch() (ops []api.BatchOp) {
	l.object(func(name []byte) int {
		if string(name) != "ops" {
			return -1
		}
		l.array(func() { ops = append(ops, l.batchOp()) })
		return 0
	})
	return ops
}

func (l *lean) batchOp() (o api.BatchOp) {
	l.object(func(name []byte) int {
		switch string(name) {
		case "op":
			o.Op = l.opName()
			return 0
		case "id":
			o.ID = l.text(api.NameBytesMax)
			return 1
		case "if_match":
			o.IfMatch = l.number(api.TokenMax)
			return 2
		case "body":
			o.Body = l.skip()
			return 3
		}
		return -1
	})
	return o
}

// opName returns the operation's name. It avoids a copy for the two most frequent ones.
func (l *lean) opName() string {
	switch name := l.bytes(); string(name) {
	case api.OpAcquire:
		return api.OpAcquire
	case api.OpRelease:
		return api.OpRelease
	default:
		return string(name)
	}
}
