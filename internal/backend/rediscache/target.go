package rediscache

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// redisTarget implements [Target] with go-redis.
type redisTarget struct {
	config     Config
	fleet      *fleet
	apply      script
	invalidate script
	cluster    func() string // see WriteAs
	epochs     epochs
	sdk        sdkReaders
	exists     refusal                // of EXISTS
	noTouch    refusal                // of CLIENT NO-TOUCH
	hasNoTouch atomic.Bool            // according to the last Identity
	kept       chan *part             // see keep
	identified atomic.Pointer[string] // the run id of the first server in the last Identity

	writeTrials coalesce.Batcher[writeTrial, error]
}

// Open checks the configuration. It does not connect, because a node must start even if its Redis is down. It disables
// the client library's log for the whole process, which would repeat on standard error what callers get as errors.
func Open(config Config) (Target, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, err
	}
	logging.Disable()
	return &redisTarget{
		config:     config,
		fleet:      newFleet(config),
		kept:       make(chan *part, keptPartsMax),
		apply:      newScript(ApplySource),
		invalidate: newScript(invalidateSource),
	}, nil
}

func (t *redisTarget) Close() error { return t.fleet.close() }

func (t *redisTarget) WriteAs(cluster func() string) { t.cluster = cluster }

// writerBytes is how much of a cluster's random id each guard keeps.
const writerBytes = 8

func (t *redisTarget) writerName() string {
	if t.cluster == nil {
		return ""
	}
	id := t.cluster()
	return id[max(0, len(id)-writerBytes):]
}

func (t *redisTarget) Name() string { return t.config.Name }

func (t *redisTarget) Kind() Kind { return t.config.Kind }

func (t *redisTarget) Identity(ctx context.Context) (Identity, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return Identity{}, t.fail(ctx, "identity", err)
	}
	servers := make([]Server, len(l.nodes))
	if err := atOnce(len(l.nodes), func(i int) (err error) {
		servers[i], err = l.nodes[i].ask(ctx, l.nodes[i].client)
		return err
	}); err != nil {
		t.fleet.recheck(l)
		return Identity{}, t.fail(ctx, "identity", err)
	}
	identity := t.identify(l, servers)
	// A new connection of the pool may have found another server at the address, while the others stay with the former one.
	former := t.identified.Load()
	moved := t.config.Kind == Standalone && former != nil && *former != servers[0].RunID
	if moved || identity.Role != RolePrimary {
		t.fleet.deposed(l)
	}
	t.identified.Store(&servers[0].RunID)
	t.hasNoTouch.Store(hasNoTouch(identity.Version))
	return identity, nil
}

func (t *redisTarget) Fingerprint(ctx context.Context) (string, error) {
	identity, err := t.Identity(ctx)
	var runs []string
	for _, s := range identity.Servers {
		runs = append(runs, s.RunID)
	}
	slices.Sort(runs)
	return digest(append(runs, strconv.Itoa(t.config.DB))...), err
}

func (t *redisTarget) CheckKind(identity Identity) error {
	inCluster := slices.ContainsFunc(identity.Servers, func(s Server) bool { return s.InCluster })
	if !inCluster || t.config.Kind == Cluster {
		return nil
	}
	return fmt.Errorf("redis target %q: check: %w", t.config.Name, t.config.explain(ErrKind))
}

func (t *redisTarget) Check(ctx context.Context) error {
	identity, err := t.Identity(ctx)
	if err == nil {
		err = t.CheckKind(identity)
	}
	if err != nil {
		return err
	}
	for _, s := range identity.Servers {
		err := t.config.Confirm.possible(s)
		if err == nil && len(s.Replicas) < t.config.Confirm.Replicas {
			err = fmt.Errorf("%w: confirmation by %d replicas, and %s has %d", ErrConfig, t.config.Confirm.Replicas, s.Addr, len(s.Replicas))
		}
		if err != nil {
			return t.fail(ctx, "check", err)
		}
	}
	return nil
}

func (t *redisTarget) fail(ctx context.Context, what string, err error) error {
	return fmt.Errorf("redis target %q: %s: %w", t.config.Name, what, classify(ctx, t.config.explain(err)))
}

// atOnce runs f for 0 to n-1, in parallel if there are several, and returns the first error in this order.
func atOnce(n int, f func(i int) error) error {
	if n == 1 {
		return f(0)
	}
	faults := make([]error, n)
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() { faults[i] = f(i) })
	}
	group.Wait()
	for _, err := range faults {
		if err != nil {
			return err
		}
	}
	return nil
}
