package redisquiesce_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

const categories = "+@read +@write +@scripting +@connection"

// deployment is one Redis, or a Redis Cluster.
type deployment struct {
	servers []*services.RedisServer
	addrs   []string
}

func (d deployment) connect(user string) redis.UniversalClient {
	options := &redis.UniversalOptions{Addrs: d.addrs}
	if user != "" {
		options.Username, options.Password = user, "secret"
	}
	return redis.NewUniversalClient(options)
}

// do runs a command on each server.
func (d deployment) do(command string) {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	for _, server := range d.servers {
		server.Do(args...)
	}
}

func TestACL_AdviceOfTheLogTurnsTheCacheOn(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	d := deployment{[]*services.RedisServer{server}, []string{server.Addr}}
	d.do("ACL SETUSER app on >secret ~* " + categories)
	if taken := followAdvice(t, d, "app"); len(taken) != 1 || !strings.Contains(taken[0], "+time") {
		t.Errorf("the advice is %q, want one with +time", taken)
	}
}

func TestACL_AccountOfTheManualAndEachAdviceWork(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnRedis(t)
	checkAccounts(t, deployment{[]*services.RedisServer{server}, []string{server.Addr}})
}

func TestACL_AccountOfTheManualAndEachAdviceWorkOnARedisCluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	checkAccounts(t, deployment{slices.Concat(cluster.Primaries, cluster.Replicas), cluster.Addrs})
}

func checkAccounts(t *testing.T, d deployment) {
	manual, err := os.ReadFile("../../../../docs/typed.md")
	must(t, err)

	// An account that lacks a key and a command needs one advice for each.
	for name, c := range map[string]struct {
		rules     string
		adviceMax int
	}{
		"manual":   {string(regexp.MustCompile(`ACL SETUSER blog on >secret (.*)`).FindSubmatch(manual)[1]), 0},
		"time":     {"~* " + categories, 1},
		"slots":    {"~article:* ~any:* ~qg:* +time " + categories, 1},
		"guards":   {"~article:* ~any:* +@all", 1},
		"anything": {"~other:* +@connection", 2},
	} {
		d.do("ACL SETUSER " + name + " on >secret " + c.rules)
		if taken := followAdvice(t, d, name); len(taken) > c.adviceMax {
			t.Errorf("the account %q has needed the advice %q, want at most %d", c.rules, taken, c.adviceMax)
		}
	}
}

var printedAdvice = regexp.MustCompile(`ACL SETUSER NAME [^"]*`)

// followAdvice runs each command that the log advises, until a strict cache has a hit from memory. It returns those commands.
func followAdvice(t *testing.T, d deployment, user string) (taken []string) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	b := &bounded{instance: newInstance(t, client.Logger(slog.New(slog.NewTextHandler(log, nil))))}
	admin := d.connect("")
	t.Cleanup(func() { _ = admin.Close() })
	must(t, b.cluster.Adopt("articles", "article:{id}", "any:articles"))
	quiescetest.PublishWatermarks(t, b.cluster, admin)

	cache := b.cacheOn(d.connect(user), redisquiesce.InMemory(1<<20))
	articles := newCounters(t, cache, "article:{id}", b.load, redisquiesce.DependsOn("any:articles"), redisquiesce.Strict(),
		redisquiesce.MaxStale(time.Hour))
	harness.Until(t, "a hit of the account "+user, func() bool {
		wantCounter(t, articles, 0, "with the account "+user)
		text, err := os.ReadFile(log.Name())
		must(t, err)
		for _, advice := range printedAdvice.FindAllString(string(text), -1) {
			if !slices.Contains(taken, advice) {
				taken = append(taken, advice)
				d.do(strings.Replace(advice, "NAME", user, 1))
			}
		}
		return cache.Stats().MemoryHits > 0
	})
	return taken
}
