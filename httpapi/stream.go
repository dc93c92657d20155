package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	heartbeat     = time.Second // lets a client tell a quiet stream from a dead node
	streamsMax    = 10_000      // per node
	eventWriteMax = 10 * time.Second
)

// stream sends server-sent events until the client leaves or does not read, this node stops, or over is closed. It
// calls send at the beginning, after each change of a source, and with beat if nothing was sent for a while. The stream
// continues while send returns true.
func (s *Server) stream(c *gin.Context, from []source, over <-chan struct{}, send func(out events, beat bool) bool) {
	if s.streams.Add(1) > streamsMax {
		s.streams.Add(-1)
		overLimit(api.CodeStreamsFull, "this node serves its maximum of streams: connect to another node", streamsMax).write(c)
		return
	}
	defer s.streams.Add(-1)
	w := s.watch(from)
	defer w.close()
	out := events{c: c, rc: http.NewResponseController(c.Writer)}
	out.begin()
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for why := woken; why != ended && send(out, why == alarmed); {
		why = s.wait(c.Request.Context(), w, beat.C, over)
	}
}

// events writes server-sent events. Each write has its own deadline, because a stream as a whole has none.
type events struct {
	c  *gin.Context
	rc *http.ResponseController
}

func (o events) begin() {
	h := o.c.Writer.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set(api.HeaderHeartbeat, strconv.FormatInt(heartbeat.Milliseconds(), 10))
	h.Set("X-Accel-Buffering", "no")
	o.c.Writer.WriteHeader(http.StatusOK)
	o.write("retry: 1000\n\n")
}

// send writes an event. If id is 0, the client keeps the last id.
func (o events) send(event string, id uint64, data any) bool {
	body, err := json.Marshal(data)
	if err != nil {
		panic(err) // impossible for types of package api
	}
	text := fmt.Sprintf("event: %s\n", event)
	if id != 0 {
		text += fmt.Sprintf("id: %d\n", id)
	}
	return o.write(text + fmt.Sprintf("data: %s\n\n", body))
}

func (o events) write(text string) bool {
	_ = o.rc.SetWriteDeadline(time.Now().Add(eventWriteMax)) // recorders in tests have none
	if _, err := o.c.Writer.WriteString(text); err != nil {
		return false
	}
	return o.rc.Flush() == nil
}
