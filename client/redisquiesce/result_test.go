package redisquiesce

import (
	"errors"
	"testing"
	"time"
)

func TestMayServe_AllowsOnlyWhatIsCurrentAndPublic(t *testing.T) {
	t.Parallel()
	call := time.Now()
	before, after := call.Add(-time.Second), call.Add(time.Second)
	failure := errors.New("failure")
	nested := contents{id: make([]byte, typeIDBytes), lineage: []byte{1}}.appendEnvelope(make([]byte, headerBytes))

	for name, c := range map[string]struct {
		result              result
		isOwner, refreshing bool
		allowStale          time.Duration
		notBeforeMs         int64
		want                bool
	}{
		"no result, for the owner": {isOwner: true},
		"a load after the call":    {result: result{readAt: after}, want: true},
		"a load at the same time":  {result: result{readAt: call}},
		"a load before the call":   {result: result{readAt: before}},

		"stored after the call":    {result: result{readAt: before, storedAt: after}, want: true},
		"stored before the call":   {result: result{readAt: before, storedAt: before}},
		"stored with other tokens": {result: result{readAt: before, storedAt: after, prefix: "other"}},
		"stored with a lineage":    {result: result{readAt: before, storedAt: after, entry: entry{value: nested}}},
		"stored beyond the bound":  {result: result{readAt: before, storedAt: after}, notBeforeMs: 1},

		"a hit after the call":        {result: result{readAt: after, entry: entry{hit: true}}, want: true},
		"a hit before the call":       {result: result{readAt: before, entry: entry{hit: true}}},
		"a hit beyond the bound":      {result: result{readAt: after, entry: entry{hit: true}}, notBeforeMs: 1},
		"a later load needs no bound": {result: result{readAt: after}, notBeforeMs: 1, want: true},

		"its own transaction": {result: result{readAt: after, entry: entry{private: true}}, isOwner: true, want: true},
		"another transaction": {result: result{readAt: after, entry: entry{private: true}}},

		"a later error":                     {result: result{readAt: after, err: failure}, want: true},
		"an earlier outage":                 {result: result{readAt: before, err: failure, entry: entry{outage: true}}},
		"an earlier outage, for a refresh":  {result: result{readAt: before, err: failure, entry: entry{outage: true}}, refreshing: true, want: true},
		"an earlier verdict, for a refresh": {result: result{readAt: before, err: failure}, refreshing: true},
		"an exhausted pool":                 {result: result{readAt: before, err: errNoConnection}, want: true},
		"the error of another's batch":      {result: result{readAt: after, err: failure, ofBatch: true}},

		"a load within AllowStale": {result: result{readAt: before}, allowStale: time.Minute, want: true},
		"a load beyond AllowStale": {result: result{readAt: before}, allowStale: time.Millisecond},
		"a hit beyond AllowStale":  {result: result{readAt: after, entry: entry{hit: true, validAt: before}}, allowStale: time.Millisecond},
	} {
		l := lookup{request: request{typed: &valueType{}, calledAt: call, allowStale: c.allowStale}}
		l.notBeforeMs = c.notBeforeMs
		if c.refreshing {
			l.outcome = outcomeStale
		}
		if got := mayServe(&c.result, &l, c.isOwner); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
