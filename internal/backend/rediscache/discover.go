package rediscache

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// sentinelAge is how long the sentinels' answer is used if no error occurs, because a primary that they cannot
	// reach any more still accepts writes.
	sentinelAge = 5 * time.Second

	sentinelTimeout = time.Second
	sentinelConns   = 2
)

// errNoSentinel means that the error beside it comes from the sentinels, and not from the server that they watch.
var errNoSentinel = errors.New("no sentinel has named the primary of")

// opinion is one sentinel's answer.
type opinion struct {
	addr  string
	epoch uint64 // increases with each failover
	err   error
}

// askSentinels asks all sentinels in parallel, and uses the answer with the latest failover. Once a majority has answered,
// it waits only a moment for the others. Begin then checks that the server itself reports to be the primary.
func (f *fleet) askSentinels(ctx context.Context) (*layout, error) {
	ctx, cancel := context.WithTimeout(ctx, sentinelTimeout)
	defer cancel()
	answers := make(chan opinion, len(f.sentinels))
	for _, sentinel := range f.sentinels {
		f.goLate(func() { answers <- opinionOf(ctx, sentinel, f.config.MasterName) })
	}
	var best opinion
	var faults []error
	var enough <-chan time.Time
	for sound, over := 0, false; !over && sound+len(faults) < len(f.sentinels); {
		select {
		case <-enough:
			over = true
		case answer := <-answers:
			if answer.err != nil {
				faults = append(faults, answer.err)
				continue
			}
			if best.addr == "" || answer.epoch > best.epoch {
				best = answer
			}
			if sound++; sound == len(f.sentinels)/2+1 {
				enough = time.After(askAfter)
			}
		}
	}
	if best.addr == "" {
		return nil, fmt.Errorf("%w %q: %w", errNoSentinel, f.config.MasterName, errors.Join(faults...))
	}
	return &layout{nodes: []*node{f.pool(best.addr)}}, nil
}

func opinionOf(ctx context.Context, sentinel *redis.SentinelClient, name string) opinion {
	addr, err := sentinel.GetMasterAddrByName(ctx, name).Result()
	switch {
	case errors.Is(err, redis.Nil):
		return opinion{err: fmt.Errorf("%w: a sentinel knows no such primary", ErrConfig)}
	case err != nil:
		return opinion{err: classifyNode(ctx, err)}
	case len(addr) != 2:
		return opinion{err: fmt.Errorf("%w: an address of %d parts", ErrUnexpected, len(addr))}
	}
	fields, err := sentinel.Master(ctx, name).Result()
	if err != nil {
		return opinion{err: classifyNode(ctx, err)}
	}
	epoch, _ := strconv.ParseUint(fields["config-epoch"], 10, 64) // without it, all sentinels count the same
	return opinion{addr: net.JoinHostPort(addr[0], addr[1]), epoch: epoch}
}

// classifyNode classifies err. The end of our own timeout means that the server did not answer.
func classifyNode(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return classify(ctx, err)
}

// goLate asks a question in a goroutine that may outlive its caller, because a frozen server must not hold that up. close
// waits for it.
func (f *fleet) goLate(ask func()) {
	f.mu.Lock()
	closed := f.closed
	if !closed {
		f.late.Go(ask)
	}
	f.mu.Unlock()
	if closed {
		ask() // it fails at once
	}
}

// askCluster asks one node after another until one answers. A node that is slow does not delay the next one for long. The
// nodes of a cluster agree after some time. If a node answers with an old map, the servers in it refuse our requests, and
// the next time another node is asked first.
func (f *fleet) askCluster(ctx context.Context) (*layout, error) {
	type answer struct {
		at    int
		slots []redis.ClusterSlot
		err   error
	}
	candidates := f.candidates()
	answers := make(chan answer, len(candidates))
	var faults []error
	for asked := 0; len(faults) < len(candidates) && ctx.Err() == nil; {
		var next <-chan time.Time
		if at := asked; at < len(candidates) {
			n := f.pool(candidates[at])
			f.goLate(func() {
				slots, err := n.client.ClusterSlots(ctx).Result()
				answers <- answer{at, slots, err}
			})
			asked, next = asked+1, time.After(askAfter)
		}
		select {
		case <-next:
		case <-ctx.Done():
		case got := <-answers:
			if got.err != nil {
				faults = append(faults, classify(ctx, got.err))
				continue
			}
			l, err := f.layoutOf(candidates[got.at], got.slots)
			if err != nil {
				faults = append(faults, err)
				continue
			}
			f.mu.Lock()
			f.turn += got.at // it is asked first the next time
			f.mu.Unlock()
			return l, nil
		}
	}
	if len(faults) == 0 {
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("ask the cluster for its slots: %w", errors.Join(faults...))
}

// candidates returns the nodes of the last layout and those of the configuration.
func (f *fleet) candidates() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	addrs := slices.Clone(f.config.Addrs)
	for addr := range f.pools {
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	turn := f.turn % len(addrs)
	return slices.Concat(addrs[turn:], addrs[:turn])
}

func (f *fleet) layoutOf(from string, found []redis.ClusterSlot) (*layout, error) {
	l := &layout{owner: new([slotCount]uint16)}
	addrs := make([]string, len(found))
	for i, slots := range found {
		if slots.Start < 0 || slots.End >= slotCount || slots.Start > slots.End || len(slots.Nodes) == 0 {
			return nil, fmt.Errorf("%w: slots %d to %d with %d servers", ErrUnexpected, slots.Start, slots.End, len(slots.Nodes))
		}
		addrs[i] = fullAddr(slots.Nodes[0].Addr, from) // the primary is first
		n := f.pool(addrs[i])
		if !slices.Contains(l.nodes, n) {
			l.nodes = append(l.nodes, n)
		}
		if len(l.nodes) > mastersMax {
			return nil, fmt.Errorf("%w: more than %d primaries", ErrUnexpected, mastersMax)
		}
	}
	if len(l.nodes) == 0 {
		return nil, fmt.Errorf("%w: Redis Cluster has no slots assigned", ErrSnooze)
	}
	sortNodes(l.nodes)
	for i, slots := range found {
		at := slices.IndexFunc(l.nodes, func(n *node) bool { return n.addr == addrs[i] })
		for slot := slots.Start; slot <= slots.End; slot++ {
			l.owner[slot] = uint16(at) + 1
		}
	}
	return l, nil
}

// fullAddr adds the host of the server that answered if the answer has none, because a server may not know its own.
func fullAddr(addr, from string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host != "" && host != "?" {
		return addr
	}
	host, _, _ = net.SplitHostPort(from)
	return net.JoinHostPort(host, port)
}
