package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/bench/wire"
	"github.com/quiescehq/quiesce/client/api"
)

// KeepalivesPerTTL is how often a lease is renewed.
const KeepalivesPerTTL = 3

const (
	registeringMax = 64 // at a time
	openMax        = 3 * time.Minute
)

// Mode determines how instances keep their leases.
type Mode int32

// Modes.
const (
	Unparked Mode = iota // a keepalive every third of the TTL, answered at once
	Parked               // each keepalive follows the answer to the last one, and waits for news for a third of the TTL
)

// Config describes what a fleet is.
type Config struct {
	Addrs     []string // of the nodes, which the instances use in turn
	Run       string   // unique name of this use of the cluster
	Services  []string // already declared; the instances belong to them in turn
	Instances int
	TTL       time.Duration
	Work      time.Duration // duration of each drain besides its requests
	Mode      Mode          // until the first Switch
	CountLost bool          // an instance that the cluster has ended is counted, and does not end the fleet
}

// Fleet has instances that live until Close.
type Fleet struct {
	config Config
	mode   atomic.Int32
	lost   atomic.Int64
	cancel context.CancelCauseFunc
	ctx    context.Context
	joined sync.WaitGroup
	record record
}

var (
	// ErrSlow means that not all instances could be registered in time.
	ErrSlow = errors.New("fleet: the instances could not be registered in time")

	errClosed = errors.New("fleet: closed")
)

// Open registers the instances and makes them ready. They keep their leases from the beginning.
func Open(ctx context.Context, c Config) (*Fleet, error) {
	f := &Fleet{config: c}
	f.record = newRecord()
	f.Switch(c.Mode)
	f.ctx, f.cancel = context.WithCancelCause(ctx)
	slow := time.AfterFunc(openMax, func() { f.cancel(ErrSlow) })
	defer slow.Stop()
	registering := make(chan struct{}, registeringMax)
	var begun sync.WaitGroup
	for i := range c.Instances {
		begun.Add(1)
		f.joined.Go(func() {
			m := newMember(c.Addrs[i%len(c.Addrs)], c.Run, c.Services[i%len(c.Services)], i, c.TTL)
			defer m.patient.Close()
			registering <- struct{}{} // each is limited by ctx, so a slot becomes free
			err := f.begin(m)
			<-registering
			begun.Done()
			if err == nil {
				err = f.live(m)
			}
			if c.CountLost && errors.Is(err, wire.ErrGone) {
				f.lost.Add(1)
			} else if err != nil {
				f.cancel(fmt.Errorf("instance %s: %w", m.name, err))
			}
		})
	}
	begun.Wait()
	if err := context.Cause(f.ctx); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (f *Fleet) begin(m *member) error {
	if err := context.Cause(f.ctx); err != nil {
		return err
	}
	if err := m.register(f.ctx); err != nil {
		return err
	}
	_, err := m.ready(f.ctx)
	return err
}

// Switch changes how leases are kept. Each instance follows after its present wait, which takes at most a third of the
// TTL.
func (f *Fleet) Switch(to Mode) { f.mode.Store(int32(to)) }

// Lost returns the number of instances that the cluster has ended; see Config.CountLost.
func (f *Fleet) Lost() int { return int(f.lost.Load()) }

// Close ends all instances without a drain, like a power failure, and waits for them. It returns the error of the first
// one that failed.
func (f *Fleet) Close() error {
	f.cancel(errClosed)
	f.joined.Wait()
	if err := context.Cause(f.ctx); !errors.Is(err, errClosed) {
		return err
	}
	return nil
}

// live keeps the lease, and restarts the instance whenever the cluster asks for that.
func (f *Fleet) live(m *member) error {
	period := f.config.TTL / KeepalivesPerTTL
	m.patient.Pause = period/4 + rand.N(period/4) // so that a thousand instances do not retry at the same time
	pause := rand.N(period)                       // so that they do not all start together
	for f.ctx.Err() == nil {
		mode := Mode(f.mode.Load())
		if mode == Unparked {
			if err := rest(f.ctx, pause); err != nil {
				return err
			}
			pause = period
		}
		lease, err := f.keepalive(m, mode)
		if err != nil {
			return err
		}
		if lease.Directive == api.DirectiveDrain {
			f.record.hear(lease.Index, time.Now())
			if err := f.restart(m); err != nil {
				return err
			}
		}
	}
	return context.Cause(f.ctx)
}

func (f *Fleet) keepalive(m *member, mode Mode) (api.InstanceLease, error) {
	wait := time.Duration(0)
	if mode == Parked {
		wait = f.config.TTL / KeepalivesPerTTL
	}
	lease, err := m.keepalive(f.ctx, wait)
	if errors.Is(err, wire.ErrRefused) {
		err = fmt.Errorf("its keepalive: %w", err)
	}
	return lease, err
}

// restart drains the instance, leaves and registers again, which makes room for the next one.
func (f *Fleet) restart(m *member) error {
	if err := m.stop(f.ctx, f.config.Work); err != nil {
		return err
	}
	if err := m.register(f.ctx); err != nil {
		return err
	}
	sent := time.Now()
	revision, err := m.ready(f.ctx)
	if err == nil {
		f.record.free(revision, sent)
	}
	return err
}
