package rediscache

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// redisBatch implements [Batch] with go-redis.
type redisBatch struct {
	target *redisTarget
	layout *layout
	parts  []*part // by the layout's nodes; nil for nodes without keys
	timed  epoch   // see EnterTimedEpoch
}

// Guarded is one write with the token that orders it. Tokens start at 1.
type Guarded struct {
	Token uint64
	Write mapping.Write

	// Sole is the caller's promise that no other open batch of this Target has the key, and that all other writers of its
	// cluster use epochs. The epoch then orders the write. So it is applied although the guard has the same token, and a
	// value gets no guard unless the key has one. The batch must be in an epoch. A removal needs neither the promise nor an epoch
	// if nobody writes values, because removals may arrive in any order.
	Sole bool

	// Readers says who may depend on the guard of the write. It must be the same for all writes of one call.
	Readers Readers
	// Prefixes has the texts with which the keys of the write's cache begin. It is set together with Readers.
	Prefixes []string
}

// KeyPair is a data key with its guard.
type KeyPair struct {
	Key   string
	Guard string
	Only  string // the only type that is removed; empty: any

	Fields []mapping.Field // if there are any, a hash loses only these
	Whole  bool            // a hash that has other fields than these loses none
}

func (t *redisTarget) Begin(ctx context.Context, keys []string) (Batch, error) {
	return t.BeginInEpoch(ctx, keys, 0)
}

func (t *redisTarget) BeginInEpoch(ctx context.Context, keys []string, lastToken uint64) (Batch, error) {
	if len(keys) > batchKeysMax {
		return nil, fmt.Errorf("redis target %q: begin: %w: %d keys, at most %d", t.config.Name, ErrInvalid, len(keys), batchKeysMax)
	}
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "begin", err)
	}
	if kept := t.takeKept(l, lastToken); kept != nil {
		return &redisBatch{target: t, layout: l, parts: []*part{kept}}, nil
	}
	batch := &redisBatch{target: t, layout: l, parts: make([]*part, len(l.nodes))}
	wanted, err := l.nodesOf(keys)
	if err != nil {
		t.fleet.recheck(l)
		return nil, t.fail(ctx, "begin", err)
	}
	for _, at := range wanted {
		batch.parts[at] = t.newPart(l, at)
		batch.parts[at].lastToken = lastToken
	}
	sound := 0
	err = atOnce(len(wanted), func(i int) error { return batch.parts[wanted[i]].start(ctx) })
	for _, at := range wanted {
		if batch.parts[at].over == nil {
			sound++
		}
	}
	if sound == 0 {
		batch.Close()
		return nil, err
	}
	return batch, nil
}

// nodesOf returns the nodes of the keys, in the order of the keys, or all nodes without keys. A key without a node is
// skipped if there are others: Apply returns no outcome for it.
func (l *layout) nodesOf(keys []string) ([]int, error) {
	nodes := make([]int, 0, len(l.nodes))
	if len(keys) == 0 || l.owner == nil {
		for at := range l.nodes {
			nodes = append(nodes, at)
		}
		return nodes, nil
	}
	wanted := make([]bool, len(l.nodes))
	for _, key := range keys {
		if at, err := l.nodeOf(slotOf(key)); err == nil {
			wanted[at] = true
		}
	}
	for at := range wanted {
		if wanted[at] {
			nodes = append(nodes, at)
		}
	}
	if len(nodes) == 0 {
		return nil, errNoOwner
	}
	return nodes, nil
}

func (b *redisBatch) InEpoch() bool { return b.epoch().id != "" }

func (b *redisBatch) Backdate(readAt time.Time) bool {
	isTooOld := func(p *part) bool {
		return p != nil && p.began.Sub(readAt) > b.target.config.Deadline/backdatedPerDeadline
	}
	if !b.InEpoch() || !readAt.After(b.epoch().since) || slices.ContainsFunc(b.parts, isTooOld) {
		return false
	}

	for _, p := range b.parts {
		if p != nil {
			p.backdated = max(p.began.Sub(readAt), 0)
		}
	}
	return true
}

func (b *redisBatch) Apply(ctx context.Context, writes []Guarded) ([]Outcome, error) {
	outcomes := make([]Outcome, len(writes))
	if err := b.validateWrites(writes); err != nil {
		return outcomes, fmt.Errorf("redis target %q: apply: %w", b.target.config.Name, err)
	}
	bulk := b.target.sdk.hints.isBulk(writes, time.Now())
	return outcomes, b.each(len(writes), func(i int) string { return writes[i].Write.Key }, func(p *part, own share) error {
		guards := p.guardsFor(ctx, writes, bulk)
		calls := p.applyCalls(writes, own, guards)
		p.settleAbsent(ctx, calls, writes, guards)
		open := unanswered(calls)
		p.shorten(open, writes, own, guards)

		err := p.eval(ctx, "apply", b.target.apply, open)
		p.settledSole = len(writes) > 0 && writes[0].Sole && p.epoch.id != ""
		for _, call := range calls {
			for i, outcome := range call.outcomes {
				outcomes[own.index(call.first+i)] = outcome
				p.settledSole = p.settledSole && outcome.Settled()
			}
		}
		return err
	})
}

func (b *redisBatch) Invalidate(ctx context.Context, pairs []KeyPair) error {
	if err := b.validatePairs(pairs); err != nil {
		return fmt.Errorf("redis target %q: invalidate: %w", b.target.config.Name, err)
	}
	return b.each(len(pairs), func(i int) string { return pairs[i].Key }, func(p *part, own share) error {
		return p.eval(ctx, "invalidate", b.target.invalidate, p.invalidateCalls(pairs, own))
	})
}

// share is a part of a request: indexes into the request, with the slots of their keys. Keys of one slot are next to
// each other, because in a cluster a script call may only have keys of one slot. Without indexes it is the whole
// request, in order.
type share struct {
	n     int
	at    []int
	slots []uint16
}

func (s share) index(i int) int {
	if s.at == nil {
		return i
	}
	return s.at[i]
}

// splits reports whether the keys i-1 and i must be in different calls.
func (s share) splits(i int) bool { return s.slots != nil && i > 0 && s.slots[i] != s.slots[i-1] }

// callKeys returns how many keys a call can have that begins with key i.
func (s share) callKeys(i int) int {
	n := 1
	for i+n < s.n && n < scriptKeysMax && !s.splits(i+n) {
		n++
	}
	return n
}

// each calls do for every server with its share, in parallel. It returns the errors of all servers.
func (b *redisBatch) each(n int, key func(i int) string, do func(p *part, own share) error) error {
	if b.layout.owner == nil {
		return do(b.parts[0], share{n: n})
	}
	shares, missing := b.shares(n, key)
	faults := make([]error, len(shares), len(shares)+1)
	_ = atOnce(len(shares), func(at int) error {
		if shares[at].n > 0 {
			faults[at] = do(b.parts[at], shares[at])
		}
		return nil
	})
	if missing {
		b.target.fleet.recheck(b.layout)
		faults = append(faults, fmt.Errorf("redis target %q: %w: %w", b.target.config.Name, ErrBatchOver, errNoOwner))
	}
	return errors.Join(faults...)
}

func (b *redisBatch) shares(n int, key func(i int) string) (shares []share, missing bool) {
	slots := make([]uint16, n)
	shares = make([]share, len(b.parts))
	for i := range n {
		slots[i] = slotOf(key(i))
		at, err := b.layout.nodeOf(slots[i])
		if err != nil {
			missing = true
			continue
		}
		shares[at].n++
		shares[at].at = append(shares[at].at, i)
	}
	for at := range shares {
		own := &shares[at]
		slices.SortStableFunc(own.at, func(i, j int) int { return int(slots[i]) - int(slots[j]) })
		own.slots = make([]uint16, own.n)
		for i, index := range own.at {
			own.slots[i] = slots[index]
		}
	}
	return shares, missing
}

func (b *redisBatch) Close() {
	for at, p := range b.parts {
		switch {
		case p == nil:
		case b.target.keep(p):
			b.parts[at] = &part{target: b.target, layout: b.layout, over: errClosed}
		default:
			p.close()
		}
	}
}

func (b *redisBatch) validateWrites(writes []Guarded) error {
	if len(writes) > batchKeysMax {
		return fmt.Errorf("%w: %d keys, at most %d", ErrInvalid, len(writes), batchKeysMax)
	}
	for i := range writes {
		write := &writes[i].Write
		if err := b.validatePair(KeyPair{Key: write.Key, Guard: write.Guard}); err != nil {
			return err
		}
		switch {
		case writes[i].Token == 0:
			return fmt.Errorf("%w: key %q has no token", ErrInvalid, write.Key)
		case writes[i].Sole && write.Op != mapping.OpDel && !b.InEpoch():
			return fmt.Errorf("%w: key %q relies on an epoch, and the batch has none", ErrInvalid, write.Key)
		case writes[i].Sole != writes[0].Sole:
			return fmt.Errorf("%w: only some writes rely on the epoch", ErrInvalid)
		case int(write.Op) >= len(scriptOps) || scriptOps[write.Op] == "":
			return fmt.Errorf("%w: key %q has operation %d", ErrInvalid, write.Key, write.Op)
		case write.TTLMillis < 0:
			return fmt.Errorf("%w: key %q has TTL %d ms", ErrInvalid, write.Key, write.TTLMillis)
		case len(write.Fields) > fieldsMax:
			return fmt.Errorf("%w: key %q has %d fields, at most %d", ErrInvalid, write.Key, len(write.Fields), fieldsMax)
		}
	}
	return nil
}

func (b *redisBatch) validatePairs(pairs []KeyPair) error {
	if len(pairs) > batchKeysMax {
		return fmt.Errorf("%w: %d keys, at most %d", ErrInvalid, len(pairs), batchKeysMax)
	}
	for _, pair := range pairs {
		if err := b.validatePair(pair); err != nil {
			return err
		}
	}
	return nil
}

func (b *redisBatch) validatePair(pair KeyPair) error {
	if pair.Key == "" || pair.Guard == "" || pair.Key == pair.Guard {
		return fmt.Errorf("%w: key %q with guard %q: two different names are needed", ErrInvalid, pair.Key, pair.Guard)
	}
	if b.layout.owner == nil {
		return nil
	}
	slot := slotOf(pair.Key)
	if slotOf(pair.Guard) != slot {
		return fmt.Errorf("%w: key %q and guard %q are of different slots", ErrInvalid, pair.Key, pair.Guard)
	}
	if at, err := b.layout.nodeOf(slot); err == nil && b.parts[at] == nil {
		return fmt.Errorf("%w: key %q is on a server without a key in Begin", ErrInvalid, pair.Key)
	}
	return nil
}
