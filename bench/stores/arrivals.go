package stores

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/bench/load"
)

const (
	notifySetting = "notify-keyspace-events"
	arrivalMax    = 30 * time.Second
	arrivalPoll   = 10 * time.Millisecond
)

// Arrivals notes when Redis announces the first write to each of some keys.
type Arrivals struct {
	cache    *redis.Client
	events   *redis.PubSub
	listener sync.WaitGroup

	prefix string
	first  int
	at     []atomic.Pointer[time.Time]
}

// Listen watches n keys that consist of a prefix and a number from first on. The caller must call Close.
func (p *Pair) Listen(ctx context.Context, prefix string, first, n int) (*Arrivals, error) {
	if err := p.Cache.ConfigSet(ctx, notifySetting, "E$").Err(); err != nil {
		return nil, err
	}
	events := p.Cache.Subscribe(ctx, "__keyevent@0__:set")
	if _, err := events.Receive(ctx); err != nil {
		return nil, errors.Join(err, events.Close())
	}
	a := &Arrivals{cache: p.Cache, events: events, prefix: prefix, first: first, at: make([]atomic.Pointer[time.Time], n)}
	a.listener.Go(func() {
		for {
			message, err := events.ReceiveMessage(ctx)
			if err != nil {
				return
			}
			id, err := strconv.Atoi(strings.TrimPrefix(message.Payload, prefix))
			if err == nil && id >= first && id < first+n {
				a.at[id-first].CompareAndSwap(nil, new(time.Now()))
			}
		}
	})
	return a, nil
}

// Close ends the watching.
func (a *Arrivals) Close(ctx context.Context) error {
	defer a.listener.Wait()
	return errors.Join(a.events.Close(), a.cache.ConfigSet(ctx, notifySetting, "").Err())
}

// Since waits for all keys, and returns how long after its commit each was written.
func (a *Arrivals) Since(ctx context.Context, committed []time.Time) (load.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, arrivalMax)
	defer cancel()
	lags := make([]time.Duration, len(committed))
	for k := range committed {
		for a.at[k].Load() == nil {
			if err := load.Wait(ctx, arrivalPoll); err != nil {
				return load.Sample{}, fmt.Errorf("%s%d was not written: %w", a.prefix, a.first+k, err)
			}
		}
		lags[k] = a.at[k].Load().Sub(committed[k])
	}
	return load.NewSample(lags, 0), nil
}
