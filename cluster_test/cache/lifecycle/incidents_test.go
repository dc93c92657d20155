package lifecycle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// incident is a case in which something breaks under three caches. Every report must name the cause, and removing it must be enough.
type incident struct {
	name   string
	says   string // a part of the cause
	quotes string // a part of the server's own error
	server string // "source" or "target", if the failure is a server's
	way    string // default: the binary log

	before func(*scene)
	cause  func(*scene) (fix func())

	quiet    bool // no row is changed meanwhile
	everyDay bool // the full tier plays it too
}

func incidentCases() (all []trial) {
	for _, c := range incidents() {
		all = append(all, trial{name: "incident: " + c.name, way: cmp.Or(c.way, api.WayBinlog), own: true, play: c.play})
	}
	return append(all,
		trial{name: "incident: an access token is refused", way: api.WayBinlog, own: true, play: refusedToken},
		trial{name: "incident: an ALTER waits for a transaction", way: api.WayBinlog, own: true, play: alterWaitsForATransaction},
		trial{name: "incident: transactions block a writer and an ALTER", way: api.WayBinlog, own: true, play: transactionsBlockOthers},
		trial{name: "incident: a program keeps dying", way: api.WayBinlog, own: true, play: programKeepsDying},
		trial{name: "incident: SELECT is revoked, and a parent changes", way: api.WayBinlog, own: true, play: parentChangesWithoutSelect},
		trial{name: "incident: a service is frozen", way: api.WayBinlog, own: true, play: frozenService},
		trial{name: "incident: one server of a Redis Cluster fails", way: api.WayBinlog, own: true, play: oneServerOfARedisClusterFails},
		trial{name: "incident: Redis behind Sentinel has too many connections", way: api.WayBinlog, own: true, play: primaryBehindSentinelHasTooManyConnections},
		trial{name: "incident: the table is renamed for good", way: api.WayBinlog, own: true, play: renamedForGood},
		trial{name: "incident: MySQL and Redis fail under twenty caches", way: api.WayBinlog, own: true, play: bothFailUnderTwentyCaches},
		trial{name: "incident: the leader changes while capture is broken", way: api.WayBinlog, own: true, play: ageOutlivesLeader})
}

func TestIncident_IsReportedOnceAndEndsWithItsCause(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range slices.DeleteFunc(incidents(), func(c incident) bool { return !c.everyDay }) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.play(&scene{t: t, table: "orders", late: harness.Lateness(t)})
		})
	}
}

func (c incident) play(s *scene) string {
	notices := s.beginWithWebhook(cmp.Or(c.way, api.WayBinlog), c.before)
	application := s.newClient()
	scoped := s.newToken("team read:@")

	fix := c.cause(s)
	if !c.quiet {
		s.exec("UPDATE @ SET price = 77", "UPDATE second SET price = 77", "UPDATE third SET price = 77")
	}

	var cache api.Cache
	s.awaitText("the status of the cache", func() string {
		cache = s.status()
		if c.server != "" && cache.Incident == nil {
			return ""
		}
		return cache.Why
	}, c.says, c.quotes)
	s.t.Logf("%s; next: %s", cache.Why, cache.Next)

	c.checkCacheReports(s)
	if c.server != "" {
		c.checkServerReports(s, notices)
		c.checkScope(s, scoped)
	}

	// A GRANT is the fix itself. Any other step may exit with an error while it shows the failure, but must be a valid command.
	if fix == nil {
		fix = func() { s.obey(cache) }
	} else if out, code := s.shell(s.t, s.withPrograms(cache.Next)); code > 1 || destructive.MatchString(cache.Next) {
		s.t.Errorf("the step %q exits with %d: %s", cache.Next, code, out)
	}

	fix()
	fixed := time.Now()
	s.exec("UPDATE @ SET price = 78")
	s.eventually("a true barrier", func() bool { return application.Barrier(s.t.Context(), s.table) == nil })
	s.t.Logf("a barrier is true %.1f s after the fix", time.Since(fixed).Seconds())

	if difference := s.difference(); difference != "" {
		s.t.Errorf("after a true barrier, %s", difference)
	}
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}

// beginWithWebhook starts a node with three caches. The returned function has all notices so far.
func (s *scene) beginWithWebhook(way string, before func(*scene), changes ...func(*harness.Options)) (notices func() string) {
	var mu sync.Mutex
	var received strings.Builder
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.Copy(&received, r.Body) // the test then misses the notice
	}))
	s.t.Cleanup(hook.Close)

	s.moveToWorld(newWorld(s.t, way, 1, func(o *harness.Options) {
		o.Settings["webhooks"] = fmt.Sprintf("[{url: %q, lag: 1s, kinds: [cache, crash_loop, blocking_transaction]}]", hook.URL)
		for _, change := range changes {
			change(o)
		}
	}))
	if before != nil {
		before(s)
	}
	s.addQuietCaches("@", "second", "third")

	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return received.String()
	}
}

func (s *scene) addQuietCaches(tables ...string) {
	for _, table := range tables {
		s.exec("CREATE TABLE "+table+" ("+columns+")", "INSERT INTO "+table+" VALUES (1, 10, 'first', 1), (2, 10, 'first', 1)")
		s.quiesce("cache add "+table+" --exclude owner", 0)
	}
	s.added = true
}

func (c incident) checkCacheReports(s *scene) {
	reassuring := regexp.MustCompile(`\b0 differen|find any wrong key|is in step|` + password)
	for _, command := range []string{"why", "why @", "status", "cache status @"} {
		if out := s.awaitText(command, s.printing(command), c.says, c.quotes); reassuring.MatchString(out) {
			s.t.Errorf("%s prints %q:\n%s", command, reassuring.FindString(out), out)
		}
	}
	s.awaitText("the page", s.fetching("/ui/"), c.says, c.quotes)
	s.awaitText("the page of the caches", s.fetching("/ui/caches"), "Spot checks")

	s.quiesce("why --check", exitDifferent)
	s.quiesce("status --check", 0) // rolling restarts depend on it

	if !c.quiet {
		before := s.ageSeconds()
		s.eventually("the age to grow", func() bool { return s.ageSeconds() > before+3 })
	}
}

func (c incident) checkServerReports(s *scene, notices func() string) {
	if out := s.awaitText("why", s.printing("why"), "It affects 3 caches"); strings.Count(out, c.says) != 1 {
		s.t.Errorf("want the cause once in:\n%s", out)
	}
	if out := s.awaitText("the list", s.printing(c.server+" ls"), c.says, c.quotes); strings.Contains(out, " yes ") {
		s.t.Errorf("the list calls the server healthy:\n%s", out)
	}

	s.awaitText("check", s.checkNode, c.says, c.quotes)
	s.awaitText("the webhook", notices, c.says)
}

// checkScope requires that a token for one cache learns the cause, and nothing about the servers or the other caches.
func (c incident) checkScope(s *scene, token string) {
	host, _, _ := net.SplitHostPort(s.source.Addr)
	out := s.run(s.t, "export QUIESCE_TOKEN="+token+"; quiesce why; quiesce cache status -o json; quiesce outbox stats -o json").Want(s.t, 0, c.says)
	if strings.Contains(out, host) || strings.Contains(out, "third") {
		s.t.Errorf("a token for one cache sees an address or another cache:\n%s", out)
	}
}

// awaitText waits until a report has all parts, and returns it.
func (s *scene) awaitText(what string, report func() string, parts ...string) string {
	s.t.Helper()
	for began := time.Now(); ; <-time.After(500 * time.Millisecond) {
		text := report()
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
			return text
		}
		if time.Since(began) > time.Minute {
			s.t.Fatalf("%s lacks one of %q:\n%s\nthe status is %s", what, parts, text, s.printing("cache status -o json")())
		}
	}
}

func (s *scene) checkNode() string {
	return s.run(s.t, s.withPrograms("quiesce-node check --config '"+s.cluster.Nodes[0].Config()+"'")).Output
}

func (s *scene) printing(arguments string) func() string {
	return func() string { return s.try(arguments).Output }
}

// fetching returns a function that gets a path from the leader, or the error.
func (s *scene) fetching(path string) func() string {
	return func() string {
		answer, err := s.cluster.Send(s.t.Context(), s.cluster.Leader(), harness.Request{Method: http.MethodGet, Path: path, Limit: time.Minute})
		if err != nil {
			return err.Error()
		}
		return html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(answer.Body), ""))
	}
}

// ageSeconds returns the metric behind the alert QuiesceCacheIsBehind.
func (s *scene) ageSeconds() float64 {
	series := s.named(`quiesce_cache_current_age_seconds{mapping="@"} `)
	_, rest, _ := strings.Cut(s.awaitText("the metrics", s.fetching("/metrics"), series), series)
	age, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
	if err != nil {
		s.t.Fatal(err)
	}
	return age
}

func (s *scene) newToken(nameAndRights string) string { return s.issued("token new " + nameAndRights) }

// issued returns the access token that a command prints.
func (s *scene) issued(command string) string {
	var printed struct{ Token string }
	if err := json.Unmarshal([]byte(s.quiesce(command+" -o json", 0)), &printed); err != nil {
		s.t.Fatal(err)
	}
	return printed.Token
}
