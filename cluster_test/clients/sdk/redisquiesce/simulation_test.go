package redisquiesce_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// This file lets the SDK and its real scripts run on the clock of testing/synctest, with the same result in every run.
//
// The SDK pauses for a random time of up to 105 ms between two polls. So the simulation stretches all durations by slowMotion, and holds
// each command back until the next tick of its instance. Every pause then ends at that tick, whatever its length was.
const (
	slowMotion = 10
	tick       = 50 * time.Millisecond * slowMotion // about the mean pause of a long wait
	callLead   = time.Millisecond                   // a call begins that long before a tick, so that it meets no poll of its instance
)

// timelessRedis runs the commands of a bubble on a real Redis. The bubble's clock stands still meanwhile, because a goroutine outside of
// the bubble sends them. The scripts read that clock instead of the server's, and let no guard or queue expire.
type timelessRedis struct {
	t       *testing.T
	client  *redis.Client
	digests map[string]string // of the changed scripts, by those of the SDK

	trips chan roundTrip
	ended chan struct{}
}

type roundTrip struct {
	sentAt   time.Time
	commands []redis.Cmder
}

// newTimelessRedis must be called outside of a bubble.
func newTimelessRedis(t *testing.T) *timelessRedis {
	r := &timelessRedis{t: t, client: services.GoRedis(services.OwnRedis(t)), digests: map[string]string{},
		trips: make(chan roundTrip), ended: make(chan struct{})}

	var serving sync.WaitGroup
	serving.Go(func() {
		for trip := range r.trips {
			r.run(trip)
			r.ended <- struct{}{}
		}
	})
	t.Cleanup(func() {
		close(r.trips)
		serving.Wait()
	})
	return r
}

func (r *timelessRedis) run(trip roundTrip) {
	ctx := r.t.Context()
	pipe := r.client.Pipeline()
	clock := pipe.HSet(ctx, "clock", "seconds", trip.sentAt.Unix(), "micros", trip.sentAt.Nanosecond()/1000)
	for _, command := range trip.commands {
		r.replaceScript(command)
		_ = pipe.Process(ctx, command) // it only queues the command
	}

	_, _ = pipe.Exec(ctx) // each command has its own error
	if err := clock.Err(); err != nil {
		r.t.Errorf("cannot set the clock in Redis: %v", err)
	}
}

var withoutServerTime = strings.NewReplacer(
	"redis.call('TIME')", "redis.call('HMGET', 'clock', 'seconds', 'micros')",
	"redis.call('PEXPIRE', ", "redis.call('EXISTS', ")

func (r *timelessRedis) replaceScript(command redis.Cmder) {
	switch args := command.Args(); command.Name() {
	case "eval":
		original := args[1].(string)
		changed := withoutServerTime.Replace(original)
		r.digests[redis.NewScript(original).Hash()] = redis.NewScript(changed).Hash()
		args[1] = changed
	case "evalsha":
		if digest, isKnown := r.digests[args[1].(string)]; isKnown {
			args[1] = digest
		}
	}
}

// connect returns the client of an instance whose ticks are counted from a time.
func (r *timelessRedis) connect(firstTick time.Time) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: r.client.Options().Addr})
	client.AddHook(tickingHook{server: r, firstTick: firstTick})
	return client
}

// tickingHook takes all commands of a client, which therefore never dials.
type tickingHook struct {
	server    *timelessRedis
	firstTick time.Time
}

func (tickingHook) DialHook(redis.DialHook) redis.DialHook { return nil }

func (h tickingHook) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		_ = h.send(ctx, []redis.Cmder{command})
		return command.Err()
	}
}

func (h tickingHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return h.send
}

func (h tickingHook) send(_ context.Context, commands []redis.Cmder) error {
	if untilTick := (tick - time.Since(h.firstTick)%tick) % tick; untilTick != callLead {
		time.Sleep(untilTick)
	}
	h.server.trips <- roundTrip{sentAt: time.Now(), commands: commands}
	<-h.server.ended
	return nil
}

// simulatedDatabase shares its cores equally among the running loads.
type simulatedDatabase struct {
	loadTime time.Duration // on an idle database
	cores    int           // 0 if no number of loads slows it
	hanging  int           // that many of the first loads never end, and use no core

	mu             sync.Mutex
	loads, running int
}

func (d *simulatedDatabase) load(ctx context.Context, _ int) (int64, error) {
	const step = tick / 5

	d.mu.Lock()
	d.loads++
	number := d.loads
	d.mu.Unlock()
	if number <= d.hanging {
		<-ctx.Done()
		return 0, ctx.Err()
	}

	// Each load takes its steps at other nanoseconds, so that their order is fixed.
	time.Sleep(time.Duration(number))
	d.addRunning(1)
	defer d.addRunning(-1)

	for left := d.loadTime; left > 0; {
		share := 1.0
		if d.cores > 0 {
			share = min(1, float64(d.cores)/float64(d.addRunning(0)))
		}
		select {
		case <-time.After(step):
			left -= time.Duration(share * float64(step))
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return 7, nil
}

// addRunning returns the new number of running loads.
func (d *simulatedDatabase) addRunning(change int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running += change
	return d.running
}
