package agent

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
)

var rightRequests = map[string]request{
	"drain":                        {verb: verbDrain, wait: waitForever},
	"observe 選挙":                   {verb: verbObserve, name: "選挙", wait: waitForever},
	"lock a":                       {verb: verbLock, name: "a", wait: waitForever},
	" lock  shared  shared ":       {verb: verbLock, name: "shared", shared: true, wait: waitForever},
	"lock a wait=0 at_least=10m":   {verb: verbLock, name: "a", atLeast: 10 * time.Minute},
	"lock a limit=4 wait=1.5s":     {verb: verbLock, name: "a", permits: 1, limit: 4, wait: 1500 * time.Millisecond},
	"lock a permits=2 limit=4":     {verb: verbLock, name: "a", permits: 2, limit: 4, wait: waitForever},
	"lock a on_lost=kill ping=10s": {verb: verbLock, name: "a", kill: true, ping: 10 * time.Second, wait: waitForever},
	"campaign é x=😀 wait=0":        {verb: verbCampaign, name: "é", value: "x=😀"},
}

// wrongRequests has a part of the error for each line.
var wrongRequests = map[string]string{
	"":                                 "empty",
	"LOCK a":                           `unknown request "LOCK"`,
	"ping 1":                           "unknown request",
	"GET / HTTP/1.1":                   "unknown request",
	"lock":                             "lock NAME",
	"campaign a":                       "campaign NAME VALUE",
	"observe a b":                      "observe NAME",
	"drain now":                        "wrong number",
	"lock \xff":                        "UTF-8",
	"lock a\tb":                        "U+0009",
	"campaign a b\x00":                 "the value",
	"lock " + strings.Repeat("ä", 129): "256 bytes",
	"lock a b":                         `unknown option "b"`,
	"lock a shared=no":                 "unknown option",
	"lock a on_lost=term":              "unknown option",
	"lock a wait":                      "needs a duration",
	"lock a wait=30":                   "needs a duration",
	"lock a wait=-1ns":                 "needs a duration",
	"lock a at_least=25h":              "needs a duration",
	"lock a ping=0":                    "between 100ms",
	"lock a wait=1s wait=2s":           "twice",
	"lock a limit=0":                   "needs a number",
	"lock a permits=2":                 "needs a limit",
	"lock a permits=3 limit=2":         "needs a limit",
	"lock a shared limit=2":            "cannot be combined",
	"lock a shared at_least=1s":        "exclusive",
	"campaign a b limit=2":             "one leader",
}

func TestRequest_IsParsedOrRefusedWithAReason(t *testing.T) {
	t.Parallel()
	for line, want := range rightRequests {
		if got, err := parseRequest(line); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is %+v, %v; want %+v", line, got, err, want)
		}
	}
	for line, want := range wrongRequests {
		if _, err := parseRequest(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is refused with %v, want %q", line, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for line := range rightRequests {
		f.Add(line)
	}
	for line := range wrongRequests {
		f.Add(line)
	}
	f.Add("ping -12")
	f.Add("ping 9223372036854775807")
	f.Fuzz(func(t *testing.T, line string) {
		now, err := parsePing(line)
		if err != nil {
			checkRefusal(t, err)
		} else if latest := now + api.SessionTTLMaxMs; latest < now || int64(float64(latest)) != latest {
			t.Errorf("%q is accepted, and its answer would not be exact", line)
		}
		r, err := parseRequest(line)
		if err != nil {
			checkRefusal(t, err)
		} else if r.verb != verbDrain && !withinLimits(r) {
			t.Errorf("%q is accepted as %+v", line, r)
		}
	})
}

func checkRefusal(t *testing.T, err error) {
	t.Helper()
	line := errorLine(err)
	oneLine := utf8.ValidString(line) && !strings.ContainsAny(line, "\r\n") && len(line) < lineBytesMax
	if !errors.As(err, new(*refusal)) || !strings.HasPrefix(line, "error invalid ") || !oneLine {
		t.Errorf("the refusal is %q", line)
	}
}

// withinLimits reports whether the cluster would accept a request.
func withinLimits(r request) bool {
	name := r.name != "" && len(r.name) <= api.NameBytesMax && utf8.ValidString(r.name) && !strings.ContainsAny(r.name, " \r\n")
	wait := r.wait >= waitForever && r.wait.Milliseconds() <= api.WaitMaxMs
	hold := r.atLeast >= 0 && r.atLeast.Milliseconds() <= api.HoldAtLeastMaxMs
	permits := r.permits == 0 && r.limit == 0 || r.permits > 0 && r.permits <= r.limit && r.limit <= api.PermitsMax
	mode := r.want()[0].Mode == api.ModeExclusive || r.atLeast == 0 && r.verb == verbLock
	return name && wait && hold && permits && mode
}
