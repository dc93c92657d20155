package lifecycle

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// advised is a case that brings about one reason of the status, and then does exactly what the status says. The cache must become
// right and keep its declaration. A file declares it, and applying that again must not undo the advice.
type advised struct {
	reason string
	when   string
	says   string // a part of the sentence, if the reason can have several
	way    string // default: the binary log
	own    bool   // it needs servers and a cluster of its own
	entry  string // the settings of the cache in its file; default: it is written, without the column owner

	options func(*harness.Options)
	before  func(*scene) // it runs before the file is applied
	// cause brings the reason about. It returns what the sentence asks a person to do before the command, or nil.
	cause func(*scene) (byHand func())

	amends     bool // the advice changes the declaration, as it says
	unreported bool // no later change reaches the cluster
}

func (c advised) trial() trial {
	way := c.way
	if way == "" {
		way = api.WayBinlog
	}
	return trial{name: "advice for " + c.reason + ": " + c.when, reason: c.reason, way: way, own: c.own, play: c.play}
}

func (c advised) play(s *scene) string {
	apply := c.declare(s)
	declared := s.declaration()
	s.app.without(func() {
		s.try("cache wait @") // so that no change of the application is still on its way
		seen := s.watchFor(c.reason, s.named(c.says))
		byHand := c.cause(s)
		cache := seen()
		s.t.Logf("%s; next: %s", cache.Why, cache.Next)
		if byHand != nil {
			byHand()
		}
		s.obey(cache)
		if !c.unreported {
			s.exec("UPDATE @ SET price = price + 1")
		}
		s.settle(func() bool { return false })
	})
	mended := s.declaration()
	if (mended != declared) != c.amends {
		s.t.Errorf("the declaration was %s, and is now %s", declared, mended)
	}
	s.quiesce(apply, 0)
	if now := s.declaration(); now != mended {
		s.t.Errorf("the next apply has changed %s into %s", mended, now)
	}
	outcome := reported
	if !c.unreported && s.judge(lostData) == silentlyWrong {
		outcome = silentlyWrong
	}
	s.app.without(func() {
		s.quiesce("cache rm @", 0)
		for _, key := range s.keys() {
			s.redis.Do("DEL", key)
		}
	})
	return outcome
}

// declare creates the table and its cache, and returns the arguments that apply its file.
func (c advised) declare(s *scene) (apply string) {
	if c.own {
		s.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) {
			if c.options != nil {
				c.options(o)
			}
		}))
	}
	if c.before != nil {
		c.before(s)
	}
	s.create("")
	s.adopted = strings.Contains(c.entry, "adopt:")
	if s.adopted {
		s.redis.Do("SET", s.table+":1", `{"id":1,"price":10,"note":"first"}`)
	}
	file := filepath.Join(s.t.TempDir(), "caches.yaml")
	if err := os.WriteFile(file, []byte(s.named("name: @\ncaches:\n  @: {exclude: [owner], "+c.entry+"}\n")), 0o600); err != nil {
		s.t.Fatal(err)
	}
	apply = "apply --yes -f '" + file + "'"
	if result := s.try(apply); !c.unreported { // such a cache is never in step
		result.Want(s.t, 0)
	}
	return apply
}

func (s *scene) declaration() string {
	var m api.Mapping
	s.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/mappings/" + s.table}, &m)
	return string(m.Spec)
}

// watchFor asks for the status all the time, because some reasons last only for a moment. The returned function waits for the first
// one with a reason and a text.
func (s *scene) watchFor(reason, text string) (seen func() api.Cache) {
	ctx, cancel := context.WithTimeout(s.t.Context(), caseMax)
	s.t.Cleanup(cancel)
	last := make(chan api.Cache, 1)
	go func() {
		var cache api.Cache
		for ctx.Err() == nil && (cache.Reason != reason || !strings.Contains(cache.Why, text)) {
			<-time.After(10 * time.Millisecond)
			answer, err := s.cluster.Send(ctx, s.cluster.Nodes[0], harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + s.table})
			if err == nil && answer.Status == http.StatusOK {
				cache = api.Cache{}
				_ = json.Unmarshal(answer.Body, &cache) // otherwise it has no reason
			}
		}
		last <- cache
	}()
	return func() api.Cache {
		cache := <-last
		if ctx.Err() != nil {
			s.t.Fatalf("the reason %s did not come: %+v", reason, cache)
		}
		return cache
	}
}

var destructive = regexp.MustCompile(`\b(RESET (REPLICA|SLAVE|MASTER|BINARY)|DROP (TABLE|DATABASE)|DELETE FROM|PURGE|FLUSHALL|FLUSHDB)\b`)

// obey runs the command of a status exactly as it is printed.
func (s *scene) obey(cache api.Cache) {
	if found := destructive.FindString(cache.Why + " " + cache.Next); found != "" {
		s.t.Fatalf("the status advises %s: %+v", found, cache)
	}
	if strings.HasPrefix(cache.Next, "GRANT ") {
		services.RunTool(s.t, s.pair.MySQLAdminDSN, cache.Next, services.Client(s.t))
		return
	}
	if strings.HasPrefix(cache.Next, "quiesce-node add ") {
		s.addToConfiguration(cache.Next)
		return
	}
	const foundDifferences = 65
	if out, code := s.shell(s.t, s.withPrograms(cache.Next)); code != 0 && code != foundDifferences {
		s.t.Fatalf("%s ends with %d: %s", cache.Next, code, out)
	}
}

// addToConfiguration runs a command with the answers to its questions, and reloads the node.
func (s *scene) addToConfiguration(command string) {
	node, administrator := s.cluster.Nodes[0], configOf(s.t, s.pair.MySQLAdminDSN)
	administrator.DBName = database
	answers := " --yes --mysql '" + administrator.FormatDSN() + "' '" + filepath.Dir(node.Config()) + "'"
	s.run(s.t, s.withPrograms(command+answers)).Want(s.t, 0, "SIGHUP")
	node.Signal(syscall.SIGHUP)
}

// withPrograms lets a command find the other programs that an operator has.
func (s *scene) withPrograms(command string) string {
	if strings.HasPrefix(command, "redis-cli") {
		return `redis-cli() { "` + services.RedisClient(s.t) + `" "$@"; }; ` + command
	}
	return `quiesce-node() { "` + s.cluster.Nodes[0].Binary + `" "$@"; }; ` + command
}
