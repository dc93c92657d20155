package querycache

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

const prefix = "orm[1]:"

// rig has a task that follows one prefix of a real Redis.
type rig struct {
	*Task
	t     *testing.T
	token *atomic.Uint64 // the last one that was issued
}

func newRig(t *testing.T, config rediscache.Config, bytesMax int) *rig {
	config.Name = "cache"
	target, err := rediscache.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	token := new(atomic.Uint64)
	now := func() mark { return mark{token: token.Load(), atMs: 100 * token.Load()} }
	w := newWatcher(target, prefix, now, slog.New(slog.NewTextHandler(t.Output(), nil)))
	w.bytesMax = bytesMax
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx) })
	t.Cleanup(func() {
		stop()
		running.Wait()
		_ = target.Close()
	})
	return &rig{Task: &Task{watchers: map[place]*watcher{{"cache", prefix}: w}}, t: t, token: token}
}

func (r *rig) clear() {
	r.t.Helper()
	token := r.token.Add(1)
	harness.Until(r.t, "the removal has ended", func() bool { return r.Clear(r.t.Context(), "cache", []string{prefix}, token) })
}

func fill(server *services.RedisServer, keys int) {
	server.Do("EVAL", "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. 'SELECT ' .. i, 'x') end return 1", 0, prefix, keys)
}

func wantKeys(t *testing.T, server *services.RedisServer, want int64) {
	t.Helper()
	if got := server.Do("DBSIZE"); got != want {
		t.Fatalf("Redis has %v keys, want %d", got, want)
	}
}

func scans(server *services.RedisServer) string {
	calls, _, _ := strings.Cut(server.Info("commandstats", "cmdstat_scan"), ",")
	return calls
}

func TestClear_RemovesOldAndNewKeysWithOneScan(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	server.Do("SET", "orm1:session", "kept")
	fill(server, 100)
	r := newRig(t, rediscache.Config{Addr: server.Addr}, nameBytesMax)
	r.clear()
	wantKeys(t, server, 1)
	before := scans(server)
	for _, keys := range []int{1, 20_000, 3} {
		fill(server, keys)
		r.clear()
		wantKeys(t, server, 1)
	}
	if after := scans(server); after != before {
		t.Errorf("SCAN had %s, and now has %s; the slow log of Redis is %v", before, after, server.Do("SLOWLOG", "GET"))
	}
}

func TestClear_FollowsKeysOverTLS(t *testing.T) {
	t.Parallel()
	certs := services.NewCertificates(t)
	addr := harness.FreeAddr(t)
	_, port, _ := strings.Cut(addr, ":")
	server := services.OwnRedis(t, "--tls-port", port, "--tls-cert-file", certs.Cert, "--tls-key-file", certs.Key, "--tls-auth-clients", "no")
	authority, err := os.ReadFile(certs.Cert)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	r := newRig(t, rediscache.Config{Addr: addr, TLS: &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12}}, nameBytesMax)
	r.clear()
	fill(server, 2000)
	r.clear()
	wantKeys(t, server, 0)
	if got := scans(server); got != "calls=1" {
		t.Errorf("SCAN has %s, want only the first", got)
	}
}

func TestClear_ScansAgainAfterALostConnection(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	r := newRig(t, rediscache.Config{Addr: server.Addr}, nameBytesMax)
	r.clear()
	server.Do("CLIENT", "KILL", "TYPE", "normal")
	fill(server, 100)
	r.clear()
	wantKeys(t, server, 0)
}

func TestClear_ScansIfThereAreTooManyNames(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	r := newRig(t, rediscache.Config{Addr: server.Addr}, 1000)
	r.clear()
	fill(server, 100)
	harness.Until(t, "the note", func() bool { return strings.Contains(r.Note("cache", []string{prefix}), "more keys than") })
	r.clear()
	wantKeys(t, server, 0)
}

func TestClear_ScansEachTimeIfTrackingIsRefused(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	server.Do("ACL", "SETUSER", "node", "on", ">secret", "~*", "+@all", "-client|tracking")
	r := newRig(t, rediscache.Config{Addr: server.Addr, Username: "node", Password: "secret"}, nameBytesMax)
	for range 2 {
		fill(server, 100)
		r.clear()
		wantKeys(t, server, 0)
	}
	if note := r.Note("cache", []string{prefix}); !strings.Contains(note, "refuses CLIENT TRACKING") {
		t.Errorf("the note is %q", note)
	}
}

func TestClear_CoversEachPrimaryOfACluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	r := newRig(t, rediscache.Config{Kind: rediscache.Cluster, Addrs: cluster.Addrs}, nameBytesMax)
	for round := range 3 {
		for i := range 30 {
			key := fmt.Sprint(prefix, i)
			cluster.Primaries[cluster.Owner(key)].Do("SET", key, "x")
		}
		if moved := prefix + "7"; round == 2 {
			cluster.Migrate(moved, (cluster.Owner(moved)+1)%len(cluster.Primaries))
		}
		r.clear()
		for _, primary := range cluster.Primaries {
			wantKeys(t, primary, 0)
		}
	}
}

func TestClear_OneRemovalServesAllEarlierTokens(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	server.Do("ACL", "SETUSER", "default", "-client|tracking")
	r := newRig(t, rediscache.Config{Addr: server.Addr}, nameBytesMax)
	r.token.Store(5)
	harness.Until(t, "the removal has ended", func() bool { return r.Clear(t.Context(), "cache", []string{prefix}, 1) })
	r.token.Store(9)
	r.watchers[place{"cache", "slower:"}] = &watcher{done: mark{token: 3, atMs: 300}}
	for other, want := range map[string]uint64{prefix: 5, "slower:": 3, "unknown:": 0} {
		if token, atMs := r.Cleared("cache", []string{prefix, other}); token != want || atMs != 100*want {
			t.Errorf("with %s, the keys are removed up to token %d and time %d, want token %d", other, token, atMs, want)
		}
	}
}

const unseen = "has seen no key"

func (r *rig) notes(part string) bool {
	return strings.Contains(r.Note("cache", []string{prefix}), part)
}

func TestNote_KeysOfAnotherDatabaseDoNotCountAsSeen(t *testing.T) {
	t.Parallel()
	for _, tracking := range []string{"+client|tracking", "-client|tracking"} {
		t.Run(tracking, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			server.Do("ACL", "SETUSER", "default", tracking)
			r := newRig(t, rediscache.Config{Addr: server.Addr, DB: 1}, nameBytesMax)
			r.clear()
			fill(server, 10)
			server.Do("SET", prefix+"brief", "x", "PX", 1)
			harness.Until(t, "the key has expired", func() bool { return server.Do("EXISTS", prefix+"brief") == int64(0) })
			r.clear()
			wantKeys(t, server, 10)
			if !r.notes(unseen) || r.notes("has emptied") {
				t.Fatalf("the note is %q", r.Note("cache", []string{prefix}))
			}
			server.Do("MOVE", prefix+"SELECT 1", 1)
			if tracking == "-client|tracking" {
				r.clear()
			}
			harness.Until(t, "the key was seen", func() bool { return !r.notes(unseen) })
		})
	}
}
