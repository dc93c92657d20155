package outage

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/fence"
	"github.com/quiescehq/quiesce/client/redisquiesce"
)

type call struct {
	server      server
	name        string
	rule        rule
	limit       time.Duration // of a call that gets no deadline
	needsWarmUp bool          // it uses what the program got before the fault
	do          func(context.Context, *program) error
}

const (
	answerLate   = 1500 * time.Millisecond // by which a limited wait may be late
	processStart = 2 * time.Second
)

var change = []client.Change{{Mapping: "items", PK: 1}}

var calls = []call{
	{server: cluster, name: "Lock", rule: waits, do: locking("lock")},
	{server: cluster, name: "Lock with an owner", rule: waits, do: locking("owned", client.Owner("job"))},
	{server: cluster, name: "Lock for an hour at most", rule: waits, do: locking("hour", client.WaitAtMost(time.Hour))},
	{server: cluster, name: "Lock with a deadline", rule: keepsLimit, do: locking("deadline")},
	{server: cluster, name: "Lock for 8 s at most", rule: keepsLimit, limit: 8*time.Second + answerLate, do: locking("long", client.WaitAtMost(8*time.Second))},
	{server: cluster, name: "Lock for 0.5 s at most", rule: failsAtOnce, limit: time.Second/2 + answerLate, do: locking("short", client.WaitAtMost(time.Second/2))},
	{server: cluster, name: "TryLock", rule: failsAtOnce, do: locking("try", client.NoWait())},
	{server: cluster, name: "Campaign", rule: waits, do: func(ctx context.Context, p *program) error {
		leadership, err := p.app.Election("shared").Campaign(ctx, p.name)
		if err != nil {
			return err
		}
		defer leadership.Resign(ctx)
		defer p.leaders.Add(-1)
		if p.leaders.Add(1) > 1 {
			p.Error("there are two leaders")
		}
		time.Sleep(time.Second)
		return nil
	}},
	{server: cluster, name: "Campaign of a session", rule: waits, needsWarmUp: true, do: func(ctx context.Context, p *program) error {
		leadership, err := p.session.Election("of a session").Campaign(ctx, p.name)
		if errors.Is(err, client.ErrSessionGone) && p.fault == hangs {
			return nil // a frozen leader may end the overdue sessions when it wakes up
		}
		if err != nil {
			return err
		}
		return leadership.Resign(ctx)
	}},
	{server: cluster, name: "Barrier", rule: failsAtOnce, do: func(ctx context.Context, p *program) error { return p.app.Barrier(ctx) }},
	{server: cluster, name: "Observe", rule: waits, do: func(ctx context.Context, p *program) error {
		for _, err := range p.app.Election("shared").Observe(ctx) {
			return err
		}
		return errors.New("the loop has ended")
	}},
	{server: cluster, name: "Leader", rule: failsAtOnce, do: func(ctx context.Context, p *program) error {
		return errOf(p.app.Election("shared").Leader(ctx))
	}},
	{server: cluster, name: "Unlock", rule: failsAtOnce, needsWarmUp: true, do: func(ctx context.Context, p *program) error {
		if p.mended.Load() {
			return locking("held", client.NoWait())(ctx, p)
		}
		return p.held.Unlock(ctx)
	}},
	{server: cluster, name: "OpenSession", rule: failsAtOnce, do: func(ctx context.Context, p *program) error {
		return errOf(p.app.Client().OpenSession(ctx, p.name, 0))
	}},
	{server: cluster, name: "Enqueue", rule: failsAtOnce, do: func(ctx context.Context, p *program) error {
		return errOf(p.app.Enqueue(ctx, "items", 1))
	}},
	{server: cluster, name: "Sync.Enqueue", rule: failsAtOnce, do: syncEnqueue},
	{server: cluster, name: "WaitEvent", rule: waits, needsWarmUp: true, do: func(ctx context.Context, p *program) error {
		return p.app.Client().WaitEvent(ctx, "items", 1, p.event)
	}},
	{server: cluster, name: "WaitCache", rule: waits, do: func(ctx context.Context, p *program) error {
		return p.app.Client().WaitCache(ctx, "items")
	}},
	{server: cluster, name: "EnqueueTx", rule: served, do: enqueueTx},
	{server: cluster, name: "InTx", rule: served, do: inTx},
	{server: cluster, name: "Fetch", rule: served, do: fetching("miss")},
	{server: cluster, name: "lock run", rule: waits, do: running("quiesce lock run $NAME/run -- true")},
	{server: cluster, name: "lock run --wait 1h", rule: waits, do: running("quiesce lock run $NAME/run-hour --wait 1h -- true")},
	{server: cluster, name: "lock run --wait 1s", rule: keepsLimit, limit: time.Second + answerLate + processStart,
		do: running("quiesce lock run $NAME/run-short --wait 1s -- true")},
	{server: cluster, name: "run", rule: served, limit: 5*time.Second + processStart, do: running("quiesce run --service $NAME-job -- true")},
	{server: cluster, name: "socket: campaign", rule: waits, do: asking("campaign", "leader", "value")},
	{server: cluster, name: "socket: wait=1h", rule: waits, do: asking("lock", "hour", "wait=1h")},
	{server: cluster, name: "socket: wait=1s", rule: keepsLimit, limit: time.Second + answerLate, do: asking("lock", "short", "wait=1s")},
	{server: cluster, name: "socket: wait=0", rule: failsAtOnce, limit: 20 * time.Second, do: asking("lock", "try", "wait=0")},

	{server: redisServer, name: "Fetch of a cached key", rule: served, do: fetching("hit")},
	{server: redisServer, name: "Fetch of a missing key", rule: served, do: fetching("miss")},
	{server: redisServer, name: "Fetch without a deadline", rule: served, limit: 1500 * time.Millisecond, do: fetching("unlimited")},
	{server: redisServer, name: "FetchAfter", rule: served, do: func(ctx context.Context, p *program) error {
		return errOf(p.cache.FetchAfter(ctx, 7, p.key("after"), time.Hour, p.load))
	}},
	{server: redisServer, name: "Typed.Get", rule: served, do: func(ctx context.Context, p *program) error {
		items, err := redisquiesce.NewTyped(p.cache, p.key("{id}"), time.Hour, func(ctx context.Context, _ int) ([]byte, error) { return p.load(ctx) })
		if err != nil {
			return err
		}
		return errOf(items.Get(ctx, 1))
	}},
	{server: redisServer, name: "FetchMany", rule: served, do: fetchMany},
	{server: redisServer, name: "Sync.Enqueue", rule: served, do: syncEnqueue},
	{server: redisServer, name: "Invalidate", rule: keepsLimit, do: func(ctx context.Context, p *program) error {
		return p.cache.Invalidate(ctx, p.key("other"))
	}},
	{server: redisServer, name: "Fence.Set", rule: keepsLimit, do: func(ctx context.Context, p *program) error {
		return redisquiesce.NewFence(p.redis).Set(ctx, 1, p.key("fenced"), "value", 0)
	}},
	{server: redisServer, name: "TryOwnerLock", rule: keepsLimit, do: func(ctx context.Context, p *program) error {
		lock, err := redisquiesce.TryOwnerLock(ctx, p.redis, p.key("try"), 10*time.Second)
		if err != nil {
			return err
		}
		return lock.Release(ctx)
	}},
	{server: redisServer, name: "TakeOwnerLock", rule: waits, do: func(ctx context.Context, p *program) error {
		lock, err := redisquiesce.TakeOwnerLock(ctx, p.redis, p.key("take"), 10*time.Second)
		if err != nil {
			return err
		}
		return lock.Release(ctx)
	}},

	{server: mysqlServer, name: "Fetch of a cached key", rule: served, needsWarmUp: true, do: fetching("hit")},
	{server: mysqlServer, name: "Fetch of a missing key", rule: keepsLimit, do: fetching("miss")},
	{server: mysqlServer, name: "FetchMany", rule: keepsLimit, do: fetchMany},
	{server: mysqlServer, name: "TryLock", rule: served, do: locking("try", client.NoWait())},
	{server: mysqlServer, name: "a query", rule: keepsLimit, do: func(ctx context.Context, p *program) error { return errOf(p.load(ctx)) }},
	{server: mysqlServer, name: "EnqueueTx", rule: keepsLimit, do: enqueueTx},
	{server: mysqlServer, name: "InTx", rule: keepsLimit, do: inTx},
	{server: mysqlServer, name: "Fence.Do", rule: keepsLimit, do: func(ctx context.Context, p *program) error {
		names, err := fence.NewNames("")
		if err != nil {
			return err
		}
		return names.Name(p.name).Do(ctx, p.db.DB, 1, nil)
	}},
}

func errOf[T any](_ T, err error) error { return err }

func locking(name string, options ...client.LockOption) func(context.Context, *program) error {
	return func(ctx context.Context, p *program) error {
		lock, err := p.app.Lock(ctx, p.name+"/"+name, options...)
		if err == nil {
			go lock.Unlock(ctx) // its time does not count
		}
		return err
	}
}

func fetching(name string) func(context.Context, *program) error {
	return func(ctx context.Context, p *program) error {
		return errOf(p.cache.Fetch(ctx, p.key(name), time.Hour, p.load))
	}
}

func fetchMany(ctx context.Context, p *program) error {
	a, b := p.key("a"), p.key("b")
	values, err := p.cache.FetchMany(ctx, []string{a, b}, time.Hour, func(ctx context.Context, _ []string) (map[string][]byte, error) {
		value, err := p.load(ctx)
		return map[string][]byte{a: value, b: value}, err
	})
	if err == nil && len(values) != 2 {
		p.Errorf("FetchMany returned %q", values)
	}
	return err
}

func syncEnqueue(ctx context.Context, p *program) error {
	return errOf(p.sync.Enqueue(ctx, client.Change{Mapping: "items", PK: 1, CacheKeys: []string{p.key("other")}}))
}

func enqueueTx(ctx context.Context, p *program) error {
	return p.db.Tx(ctx, func(tx *sql.Tx) error { return errOf(p.app.EnqueueTx(ctx, tx, "main", change...)) })
}

func inTx(ctx context.Context, p *program) error {
	return errOf(p.app.InTx(ctx, p.db, change, func(*sql.Tx) error { return nil }, client.PrepareTTL(5*time.Second)))
}
