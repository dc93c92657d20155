package agent

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// The words with which a program begins a line.
const (
	verbLock     = "lock"
	verbCampaign = "campaign"
	verbObserve  = "observe"
	verbDrain    = "drain"
	verbBarrier  = "barrier"
	verbPing     = "ping"
)

const (
	lineBytesMax = 4096 // with the line feed
	quotedMax    = 64   // bytes of a wrong word that an error repeats
	durationMax  = 24 * time.Hour
	pingMin      = 100 * time.Millisecond
	// clockMax bounds the time in a ping, so that the answer is exact in a language that has only floating-point numbers.
	clockMax = 1 << 52
	// waitForever is the wait of a request without the option.
	waitForever time.Duration = -1
)

// request is the first line of a connection.
type request struct {
	verb  string
	name  string
	value string

	caches []string // of a barrier

	shared  bool
	permits int
	limit   int // above 0 for a semaphore
	wait    time.Duration
	atLeast time.Duration
	ping    time.Duration // 0 if the program may stay silent
	kill    bool
}

func parseRequest(line string) (request, error) {
	if !utf8.ValidString(line) {
		return request{}, invalid("the line is not UTF-8")
	}
	words := wordsOf(line)
	if len(words) == 0 {
		return request{}, invalid("the line is empty; write lock, campaign, observe, drain or barrier")
	}

	r := request{verb: words[0], wait: waitForever}
	var options []string
	switch {
	case r.verb == verbBarrier:
		return parseBarrier(words[1:])
	case r.verb == verbDrain && len(words) == 1:
		return r, nil
	case r.verb == verbObserve && len(words) == 2:
		r.name = words[1]
	case r.verb == verbLock && len(words) >= 2:
		r.name, options = words[1], words[2:]
	case r.verb == verbCampaign && len(words) >= 3:
		r.name, r.value, options = words[1], words[2], words[3:]
	case forms[r.verb] != "":
		return request{}, invalid("wrong number of words; write %s", forms[r.verb])
	default:
		return request{}, invalid("unknown request %s; write lock, campaign, observe, drain or barrier", quote(r.verb))
	}

	if err := r.setOptions(options); err != nil {
		return request{}, err
	}
	return r, r.check()
}

var forms = map[string]string{
	verbLock:     "lock NAME [OPTION...]",
	verbCampaign: "campaign NAME VALUE [OPTION...]",
	verbObserve:  "observe NAME",
	verbDrain:    "drain",
}

func (r *request) setOptions(options []string) error {
	seen := map[string]bool{}
	for _, option := range options {
		key, _, _ := strings.Cut(option, "=")
		if seen[key] {
			return invalid("the option %s is given twice", key)
		}
		seen[key] = true
		if err := r.setOption(option); err != nil {
			return err
		}
	}
	if r.limit > 0 && r.permits == 0 {
		r.permits = 1
	}
	return nil
}

func (r *request) setOption(option string) (err error) {
	key, value, _ := strings.Cut(option, "=")
	switch {
	case option == "shared":
		r.shared = true
	case option == "on_lost=kill":
		r.kill = true
	case key == "wait":
		r.wait, err = parseDuration(key, value, 0)
	case key == "at_least":
		r.atLeast, err = parseDuration(key, value, 0)
	case key == "ping":
		r.ping, err = parseDuration(key, value, pingMin)
	case key == "permits":
		r.permits, err = parseCount(key, value)
	case key == "limit":
		r.limit, err = parseCount(key, value)
	default:
		err = invalid("unknown option %s; use wait=, shared, limit=, permits=, at_least=, ping= or on_lost=kill", quote(option))
	}
	return err
}

func (r *request) check() error {
	exclusive := !r.shared && r.permits == 0
	switch {
	case len(r.name) > api.NameBytesMax:
		return invalid("the name is longer than %d bytes", api.NameBytesMax)
	case text.Unseen(r.name) != "":
		return invalid("the name %s", text.Unseen(r.name))
	case text.Unseen(r.value) != "":
		return invalid("the value %s", text.Unseen(r.value))
	case r.shared && r.permits > 0:
		return invalid("shared cannot be combined with limit= or permits=")
	case r.permits > r.limit:
		return invalid("permits=%d needs a limit= of at least %d", r.permits, r.permits)
	case !exclusive && r.verb == verbCampaign:
		return invalid("an election has one leader; leave out shared, limit= and permits=")
	case !exclusive && r.atLeast > 0:
		return invalid("at_least= needs an exclusive lock; leave out shared, limit= and permits=")
	}
	return nil
}

// parsePing returns the program's time from a line "ping NOW".
func parsePing(line string) (int64, error) {
	words := wordsOf(line)
	if len(words) != 2 || words[0] != verbPing {
		return 0, invalid("unexpected line %s; write ping NOW, or close the connection", quote(line))
	}
	now, err := strconv.ParseInt(words[1], 10, 64)
	if err != nil || now < -clockMax || now > clockMax {
		return 0, invalid("ping needs the time of your monotonic clock in whole milliseconds, not %s", quote(words[1]))
	}
	return now, nil
}

func parseDuration(key, value string, least time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(value)
	if err != nil || d < least || d > durationMax {
		return 0, invalid("%s= needs a duration between %s and 24h, such as 30s, not %s", key, least, quote(value))
	}
	return d, nil
}

func parseCount(key, value string) (int, error) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 || n > api.PermitsMax {
		return 0, invalid("%s= needs a number between 1 and %d, not %s", key, api.PermitsMax, quote(value))
	}
	return n, nil
}

func wordsOf(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return r == ' ' })
}

func quote(word string) string { return strconv.Quote(text.Clip(word, quotedMax)) }
