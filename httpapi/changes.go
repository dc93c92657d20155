package httpapi

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

const changesPath = "/v1/events"

// changesSpec describes the stream of changes, whose answer is not JSON.
func (s *Server) changesSpec() *huma.Operation {
	op := s.spec(http.MethodGet, changesPath, "events.stream")
	one := &huma.Schema{Type: huma.TypeString}
	for _, name := range topics {
		one.Enum = append(one.Enum, name)
	}
	none, greatest, together := 0.0, float64(api.TokenMax), false
	op.Parameters = []*huma.Param{
		{Name: "topics", In: "query", Description: "All when absent", Explode: &together,
			Schema: &huma.Schema{Type: huma.TypeArray, Items: one}},
		{Name: "index", In: "query",
			Description: "Begin after this index: the index of a list, or the id of the last event. Absent: begin now",
			Schema:      &huma.Schema{Type: huma.TypeInteger, Minimum: &none, Maximum: &greatest}},
		{Name: headerLastEvent, In: "header", Description: "The same, as browsers send it when they connect again",
			Schema: &huma.Schema{Type: huma.TypeString}},
	}
	op.Responses["200"] = &huma.Response{
		Description: "Events with the name of their topic, the present state of the changed object, and the index as id. " +
			"Of several changes in a short time, only the last is sent, and of a lock, only changes of its holders. " +
			"The event reset means that changes were missed, and that the lists must be read again.",
		Content: map[string]*huma.MediaType{
			"text/event-stream": {Schema: s.schemas().Schema(reflect.TypeFor[api.Change](), true, "Change")},
		},
	}
	return &op
}

const (
	headerLastEvent = "Last-Event-ID"
	// Frequent changes of the same object are sent at most this often.
	changesEvery = 50 * time.Millisecond
)

// topics are the tables whose changes can be followed.
var topics = []string{api.TopicInstances, api.TopicRollouts, api.TopicReconciliations, api.TopicLocks}

// streamChanges streams the changes of some tables from this node's own state. They are in the order of the log, so a
// client can continue at another node with its last id. The stream ends when this node stops, or has no leader and so
// receives no changes.
func (s *Server) streamChanges(c *gin.Context) {
	wanted, after, p := changesAsked(c.Request)
	if p != nil {
		p.write(c)
		return
	}
	if _, known := s.forward.awaitLeader(c.Request.Context()); !known {
		problem(api.CodeNoLeader, "this node knows no leader, so it receives no changes: connect to another node").write(c)
		return
	}
	var from []source
	for _, topic := range wanted {
		from = append(from, source{table: topic})
	}
	if after == 0 {
		after = s.revision()
	}
	begun := false
	s.stream(c, from, nil, func(out events, beat bool) bool {
		if beat && s.rep.Leader().ID == "" {
			return false
		}
		who, p := s.identify(c.Request)
		if p != nil {
			return false // its token was deleted
		}
		var news []change
		var all, ahead bool
		var revision uint64
		s.view(func(v view) {
			news, all = v.changes(wanted, after)
			news = slices.DeleteFunc(news, func(x change) bool { return !v.visible(who, access.Read, x.topic, x.key) })
			revision = v.Revision()
			ahead = after > revision
		})
		switch {
		case ahead && !beat: // this node may be behind the one that returned the index
			return true
		case ahead, !all:
			after = revision
			return out.send(api.EventReset, after, struct{}{})
		}
		for i, x := range news {
			id := x.at
			if i+1 < len(news) && news[i+1].at == id {
				id = 0 // a client that has received only a part of a revision must get all of it again
			}
			var now api.Change
			s.view(func(v view) { now = s.changeOf(v.seenBy(who), x) })
			if !out.send(x.topic, id, now) {
				return false
			}
		}
		after = revision
		if len(news) == 0 && (beat || !begun) {
			begun = true
			return out.write("id: " + strconv.FormatUint(after, 10) + "\n\n") // no event, only the position from which to continue after a lost connection
		}
		begun = true
		return s.wait(c.Request.Context(), watches{}, time.After(changesEvery), nil) == alarmed
	})
}

// changesAsked parses the query, which huma does not see.
func changesAsked(r *http.Request) (wanted []string, after uint64, p *refusal) {
	wanted = topics
	query := r.URL.Query()
	index := query.Get("index")
	if last := r.Header.Get(headerLastEvent); last != "" {
		index = last // the query is still that of the first connection
	}
	for name, values := range query {
		switch {
		case name != "topics" && name != "index":
			return nil, 0, invalid("query."+name, "unknown parameter: this stream takes topics and index")
		case len(values) > 1:
			return nil, 0, invalid("query."+name, "must be given once; separate topics by commas")
		case name == "topics":
			wanted = slices.Compact(slices.Sorted(strings.SplitSeq(values[0], ",")))
		}
	}
	for _, topic := range wanted {
		if !slices.Contains(topics, topic) {
			return nil, 0, invalid("query.topics", strconv.Quote(topic)+" is unknown: the topics are "+strings.Join(topics, ", "))
		}
	}
	if index != "" {
		var err error
		if after, err = strconv.ParseUint(index, 10, 64); err != nil || after > api.TokenMax {
			return nil, 0, invalid("query.index", "must be the index of an answer, or the id of an event")
		}
	}
	return wanted, after, nil
}

// change is a changed row with the revision of its last change.
type change struct {
	topic, key string
	at         uint64
}

// changes returns the rows that changed after a revision, each once, in the order of their last changes. It reports
// whether the state remembers all of them.
func (v view) changes(topics []string, after uint64) (out []change, all bool) {
	for _, topic := range topics {
		seen := map[string]bool{}
		all = v.ChangedAfter(topic, after, func(key string, at uint64) bool {
			if !seen[key] {
				seen[key] = true
				out = append(out, change{topic, key, at})
			}
			return true
		})
		if !all {
			return nil, false
		}
	}
	slices.Reverse(out)
	slices.SortStableFunc(out, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	return out, true
}

func (s *Server) changeOf(v view, x change) api.Change {
	out := api.Change{ID: x.key}
	switch x.topic {
	case api.TopicInstances:
		if have, ok := v.Instance(x.key); ok {
			shown := s.instanceOf(v, have)
			out.Instance = &shown
		}
	case api.TopicRollouts:
		if have, _, gone := findRollout(v, x.key); gone == "" {
			out.Rollout = &have
		}
	case api.TopicReconciliations:
		if have, _, gone := s.findReconciliation(v, x.key); gone == "" {
			out.Reconciliation = &have
		}
	case api.TopicLocks:
		if shown := s.lockOf(v, x.key); shown.HoldersTotal+shown.Waiting > 0 || shown.DelayRemainingMs > 0 {
			out.Lock = &shown
		}
	}
	return out
}
