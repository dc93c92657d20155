package outage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	faultLasts = time.Minute
	knownAfter = 25 * time.Second // by then each client has noticed the fault; the agent's takes longest
	deadline   = 800 * time.Millisecond
	margin     = 300 * time.Millisecond
	patient    = time.Minute
)

// rule is what a call does while its server is away. With a slow server, it may also succeed.
type rule int

const (
	served      rule = iota // it succeeds within its deadline
	failsAtOnce             // it reports the outage at once when that is known, and keeps its deadline before
	keepsLimit              // it reports the outage by its limit
	waits                   // it returns only after the outage, and succeeds
)

func TestMain(m *testing.M) {
	logging.Disable()
	os.Exit(harness.Main(m))
}

func TestOutage_EachCallFollowsItsRule(t *testing.T) {
	tier.Full(t)
	for _, server := range []server{cluster, redisServer, mysqlServer} {
		for _, fault := range []fault{refuses, hangs, isSlow} {
			t.Run(fmt.Sprint(server, " ", fault), func(t *testing.T) {
				t.Parallel()
				play(newWorld(t, server, fault))
			})
		}
	}
}

func play(w *world) {
	early := w.start("early")
	early.warmUp()
	mend := w.breakServer()
	over := time.After(faultLasts)
	late := w.start("late")
	var during, waiting sync.WaitGroup
	each := func(do func(*program, call)) {
		for _, c := range calls {
			if c.server == w.server {
				do(early, c)
			}
			if c.server == w.server && !c.needsWarmUp {
				do(late, c)
			}
		}
	}
	each(func(p *program, c call) {
		if c.rule == waits {
			waiting.Go(func() { p.checkWait(c) })
			return
		}
		during.Go(func() {
			p.check(c, false)
			time.Sleep(knownAfter)
			p.check(c, true)
		})
	})
	during.Wait()
	<-over
	w.mended.Store(true)
	mend()
	waiting.Wait()
	// Each call uses the same names again, so a lock that has stayed with an earlier call makes it fail.
	each(func(p *program, c call) {
		harness.Eventually(w, patient, p.name+": "+c.name+" after the outage", func() error {
			ctx, cancel := context.WithTimeout(w.Context(), patient)
			defer cancel()
			return c.do(ctx, p)
		})
	})
	early.checkCache()
	late.checkCache()
}

func (p *program) check(c call, known bool) {
	limit, timeout := deadline, deadline
	switch {
	case c.rule == failsAtOnce && known && p.fault != isSlow:
		limit, timeout = 0, patient
	case c.limit > 0:
		limit, timeout = c.limit, patient
	}
	ctx, cancel := context.WithTimeout(p.Context(), timeout)
	defer cancel()
	began, lateBefore := time.Now(), p.late()
	err := c.do(ctx, p)
	took, late := time.Since(began), p.late()-lateBefore
	what := fmt.Sprintf("%s: %s (fault known: %t)", p.name, c.name, known)
	switch {
	case took > limit+margin+late:
		p.Errorf("%s took %v, and its limit is %v: %v", what, took, limit, err)
	case c.rule == served && err != nil && late > deadline/4:
		p.Logf("%s cannot be judged, because the machine was %v late: %v", what, late, err)
	case c.rule == served && err != nil:
		p.Errorf("%s was not served: %v", what, err)
	case c.rule != served && p.fault != isSlow && !p.tellsOutage(err):
		p.Errorf("%s does not report the outage: %v", what, err)
	}
}

func (p *program) tellsOutage(err error) bool {
	if errors.Is(err, client.ErrLockBusy) || errors.Is(err, redisquiesce.ErrLocked) {
		return false
	}
	if p.server == cluster {
		return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
	}
	return err != nil
}

func (p *program) checkWait(c call) {
	ctx, cancel := context.WithCancel(p.Context()) // the call must not see a deadline
	defer cancel()
	defer time.AfterFunc(faultLasts+2*patient, cancel).Stop()
	if err := c.do(ctx, p); err != nil {
		p.Errorf("%s: %s did not outlast the outage: %v", p.name, c.name, err)
	} else if !p.mended.Load() && p.fault != isSlow {
		p.Errorf("%s: %s succeeded without its server", p.name, c.name)
	}
}

// checkCache checks that the cache is in use again, and has the present row.
func (p *program) checkCache() {
	_, err := p.db.Exec("UPDATE items SET v = ? WHERE id = 1", p.name)
	p.must(err)
	harness.Eventually(p, patient, "an invalidation", func() error { return p.cache.Invalidate(p.Context(), p.key("miss")) })
	harness.Eventually(p, patient, "a hit", func() error {
		hits := p.cache.Stats().Hits
		value, err := p.cache.Fetch(p.Context(), p.key("miss"), time.Hour, p.load)
		if err == nil && string(value) != p.name {
			p.Fatalf("the cache has %q, and the row %q", value, p.name)
		}
		if p.cache.Stats().Hits == hits {
			return errors.Join(errors.New("the value was loaded"), err)
		}
		return err
	})
}
