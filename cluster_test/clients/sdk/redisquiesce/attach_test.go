package redisquiesce_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// instance is an application with an attached Redis client, and with a plain client that is not attached.
type instance struct {
	*testing.T
	cluster    *quiescetest.Cluster
	app        *client.App
	rdb, plain *redis.Client
	prefix     string
}

func newInstance(t *testing.T, opts ...client.Option) instance {
	t.Helper()
	servers := services.Require(t)
	i := instance{T: t, prefix: servers.Prefix}
	var addr string
	i.cluster, addr = quiescetest.Start(t)
	none := uint64(0) // an instance is available as soon as it is ready
	if err := i.cluster.PutService("orders", api.PutService{MinReadyMs: &none}); err != nil {
		t.Fatal(err)
	}
	var err error
	i.app, err = client.Join("orders", append(opts, client.Addrs(addr), client.Name("one"), client.LameDuck(10*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(i.app.Close)
	i.rdb = redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	i.plain = redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	t.Cleanup(func() { _, _ = i.rdb.Close(), i.plain.Close() })
	if err := redisquiesce.Attach(i.app, i.rdb); err != nil {
		t.Fatal(err)
	}
	return i
}

// stop drains the instance. The channel receives the exit code.
func (i instance) stop() <-chan int {
	i.Helper()
	code := make(chan int, 1)
	go func() { code <- i.app.Run() }()
	harness.Eventually(i.T, startWithin, "ready", func() error {
		if all := i.cluster.Instances(); len(all) == 0 || all[0].State != "ready" {
			return errors.New("not ready")
		}
		return nil
	})
	i.cluster.Drain(i.cluster.Instances()[0].ID)
	return code
}

// between calls a function after each round of a blocking command.
type between struct {
	do func(cmd redis.Cmder, err error)
}

func (b between) DialHook(next redis.DialHook) redis.DialHook { return next }
func (b between) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
func (b between) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		b.do(cmd, err)
		return err
	}
}

// A blocking command is sent in short rounds. It must also read what arrives between two rounds.
func TestAttach_ReadsThatBlockGoOnInShortRounds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	i := newInstance(t)
	key := func(name string) string { return i.prefix + name }
	ctx := t.Context()
	push := func(name string) error { return i.plain.RPush(ctx, key(name), "v").Err() }
	score := func(name string) error { return i.plain.ZAdd(ctx, key(name), redis.Z{Score: 1, Member: "v"}).Err() }
	entry := func(name string) error {
		return i.plain.XAdd(ctx, &redis.XAddArgs{Stream: key(name), Values: []string{"f", "v"}}).Err()
	}
	for _, stream := range []string{"xread", "xreadgroup"} { // with an entry that must not be read again
		if err := entry(stream); err != nil {
			t.Fatal(err)
		}
	}
	if err := i.plain.XGroupCreate(ctx, key("xreadgroup"), "g", "$").Err(); err != nil {
		t.Fatal(err)
	}
	commands := map[string]struct {
		read  func() (int, error)
		write func(string) error
	}{
		"blpop": {func() (int, error) { v, err := i.rdb.BLPop(ctx, 0, key("blpop")).Result(); return len(v) - 1, err }, push},
		"brpop": {func() (int, error) {
			v, err := i.rdb.BRPop(ctx, time.Minute, key("brpop")).Result()
			return len(v) - 1, err
		}, push},
		"blmove": {func() (int, error) {
			v, err := i.rdb.BLMove(ctx, key("blmove"), key("to"), "left", "right", 0).Result()
			return len(v), err
		}, push},
		"blmpop": {func() (int, error) {
			_, v, err := i.rdb.BLMPop(ctx, 0, "left", 1, key("blmpop")).Result()
			return len(v), err
		}, push},
		"bzpopmin": {func() (int, error) {
			v, err := i.rdb.BZPopMin(ctx, 0, key("bzpopmin")).Result()
			if err != nil {
				return 0, err
			}
			return int(v.Score), err
		}, score},
		"bzmpop": {func() (int, error) {
			_, v, err := i.rdb.BZMPop(ctx, 0, "min", 1, key("bzmpop")).Result()
			return len(v), err
		}, score},
		"xread": {func() (int, error) {
			v, err := i.rdb.XRead(ctx, &redis.XReadArgs{Streams: []string{key("xread"), key("none"), "$", "$"}, Block: 0}).Result()
			if err != nil {
				return 0, err
			}
			return len(v[0].Messages), nil
		}, entry},
		"xreadgroup": {func() (int, error) {
			v, err := i.rdb.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{key("xreadgroup"), ">"}, Block: 0}).Result()
			if err != nil {
				return 0, err
			}
			return len(v[0].Messages), nil
		}, entry},
	}
	var mu sync.Mutex
	written := map[string]bool{}
	i.rdb.AddHook(between{func(cmd redis.Cmder, err error) { // a hook that is added later is called within a round
		mu.Lock()
		defer mu.Unlock()
		command, ours := commands[cmd.Name()]
		if !ours || written[cmd.Name()] {
			return
		}
		written[cmd.Name()] = true
		if !errors.Is(err, redis.Nil) {
			t.Errorf("%s: the first round ended with %v", cmd.Name(), err)
		}
		if err := command.write(cmd.Name()); err != nil {
			t.Error(err)
		}
	}})
	var all sync.WaitGroup
	for name, command := range commands {
		all.Go(func() {
			began := time.Now()
			n, err := command.read()
			if took := time.Since(began); err != nil || n != 1 || took < redisquiesce.BlockMax || took > patience {
				t.Errorf("%s: %d values, %v, after %v", name, n, err, took)
			}
		})
	}
	all.Wait()
	if len(written) != len(commands) {
		t.Errorf("only %v went in rounds", written)
	}
}

func TestAttach_ReadThatBlocksKeepsItsOwnTimeAndHeedsItsContext(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	i, late := newInstance(t), harness.Lateness(t)
	var all sync.WaitGroup
	for _, tc := range []struct {
		name     string
		ends     time.Duration // when the context ends, after the start of the read; 0: never
		wait     time.Duration
		from, to time.Duration
		want     error
	}{
		{"shorter than a round", 0, 200 * time.Millisecond, 150 * time.Millisecond, time.Second, redis.Nil},
		{"longer", 0, 600 * time.Millisecond, 590 * time.Millisecond, 2500 * time.Millisecond, redis.Nil},
		{"for ever, until its context ends", 120 * time.Millisecond, 0, 100 * time.Millisecond, 2500 * time.Millisecond, context.Canceled},
	} {
		all.Go(func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			began := time.Now()
			if tc.ends > 0 {
				defer time.AfterFunc(tc.ends, cancel).Stop()
			}
			err := i.rdb.XRead(ctx, &redis.XReadArgs{Streams: []string{i.prefix + "s", "0"}, Block: tc.wait}).Err()
			if took := time.Since(began); !errors.Is(err, tc.want) || took < tc.from || took > tc.to+late() {
				t.Errorf("%s: %v after %v", tc.name, err, took)
			}
		})
	}
	all.Wait()
	if err := i.rdb.XRead(t.Context(), &redis.XReadArgs{Streams: []string{i.prefix + "s", "0"}, Block: -1}).Err(); err != redis.Nil {
		t.Errorf("one that does not block: %v", err)
	}
}

func TestAttach_DrainEndsReadsLetsFlushesWriteAndClosesLast(t *testing.T) {
	t.Parallel()
	i := newInstance(t)
	read := make(chan error, 1)
	go func() { read <- i.rdb.BLPop(t.Context(), 0, i.prefix+"queue").Err() }()
	i.app.Flush("cache", func(ctx context.Context) (int, error) {
		return 0, i.rdb.Set(ctx, i.prefix+"flushed", "v", 0).Err()
	})
	var atLocks error
	if err := i.app.On(client.PhaseLocks, "looks", func(ctx context.Context) error {
		atLocks = i.rdb.Ping(ctx).Err()
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if code := <-i.stop(); code != client.ExitClean {
		t.Errorf("exit code %d", code)
	}
	if err := <-read; !errors.Is(err, redis.Nil) {
		t.Errorf("the read ended with %v", err)
	}
	if v, err := i.plain.Get(t.Context(), i.prefix+"flushed").Result(); v != "v" || err != nil {
		t.Errorf("the flush wrote %q, %v", v, err)
	}
	if atLocks != nil {
		t.Errorf("closed before the locks were given back: %v", atLocks)
	}
	if err := i.rdb.Ping(t.Context()).Err(); !errors.Is(err, redis.ErrClosed) {
		t.Errorf("after the drain: %v", err)
	}
}
