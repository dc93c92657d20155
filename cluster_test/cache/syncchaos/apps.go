package syncchaos

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// EnvRole is set in the environment of a process that runs as the application.
const EnvRole = "QUIESCE_SYNCCHAOS_WRITER"

const (
	appsCount   = 3
	appTTL      = 2 * time.Second
	appGrace    = 10 * time.Second
	exitWithin  = appGrace + 15*time.Second
	queryWithin = 20 * time.Second
	goOnWithin  = 60 * time.Second
	goOnCommits = 15 // commits in each way that the applications must make after a fault, before the next one
)

// Exit codes of an application that was stopped.
const (
	exitClean     = 0
	exitLeftovers = 75                         // it was lost, or leaves something unfinished
	exitEarly     = 128 + int(syscall.SIGTERM) // it had only begun to start
	exitKilled    = -1
)

// instance is an application. Like a platform, the run starts it again when its process has ended.
type instance struct {
	*harness.Process
	name string
	life int
	log  string
	ends bool // a signal was sent that ends it
}

// startApps declares the service, with a budget that lets all instances stop at once, and starts the applications.
func (r *run) startApps() {
	r.t.Helper()
	none := uint64(0)
	r.world.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + writer.Service,
		Body: api.PutService{MaxUnavailable: appsCount, MinReadyMs: &none, RestartWaitMs: &none, LostWaitMs: &none}}, nil)
	for n := range appsCount {
		r.apps = append(r.apps, &instance{name: fmt.Sprintf("w%d", n+1), log: filepath.Join(r.world.dir, fmt.Sprintf("w%d.log", n+1))})
		r.start(r.apps[n])
	}
	r.t.Cleanup(func() {
		for _, a := range r.apps {
			if strings.Contains(a.Output(), "WARNING: DATA RACE") {
				r.t.Errorf("%s has a data race:\n%s", a.name, a.Output())
			}
			if r.t.Failed() { // scripts/test.sh removes its temporary files, so the log itself may be gone
				r.t.Logf("%s, the last lines:\n%s", a.name, tailOf(a.Output()))
			}
		}
	})
	r.goOn()
}

// start starts a new process of an application, with the addresses of the nodes in random order.
func (r *run) start(a *instance) {
	r.t.Helper()
	a.life++
	a.ends = false
	addrs := r.world.c.Addrs()
	r.rng.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	life := fmt.Sprintf("%s-%d", a.name, a.life)
	a.Process = harness.Exec(r.t, r.o.Writer, a.log, append(r.world.c.Env(), EnvRole+"=1", "QUIESCE_ADDRS="+strings.Join(addrs, ","), "QUIESCE_INSTANCE="+a.name,
		"QUIESCE_LEASE_TTL="+appTTL.String(), "QUIESCE_GRACE="+appGrace.String(), "QUIESCE_PLATFORM=none",
		writer.EnvDSN+"="+r.world.mysql.MySQLDSN, writer.EnvLife+"="+life, writer.EnvLedger+"="+filepath.Join(r.world.dir, life+".ledger"),
		fmt.Sprintf("%s=%d", writer.EnvSeed, r.rng.Uint64())))
}

// tend starts applications that have ended. An application may end only by a fault, or because it was stopped for so
// long that it was lost.
func (r *run) tend() {
	r.t.Helper()
	for _, a := range r.apps {
		if a.Running() {
			continue
		}
		code := a.Wait(r.t, time.Second)
		if !a.ends && code != exitLeftovers {
			r.complain("%s ended by itself with code %d:\n%s", a.name, code, tailOf(a.Output()))
		}
		r.start(a)
	}
}

const tailLines = 20

func tailOf(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-tailLines):], "\n")
}

// rest waits for d, and starts applications that end meanwhile.
func (r *run) rest(d time.Duration) {
	r.t.Helper()
	over := time.NewTimer(d)
	defer over.Stop()
	every := time.NewTicker(tendEvery)
	defer every.Stop()
	for {
		r.tend()
		select {
		case <-every.C:
		case <-over.C:
			return
		}
	}
}

const tendEvery = 200 * time.Millisecond // an application that has ended stays down for up to this time

var errStill = errors.New("too few transactions are committed")

// goOn waits until the applications have made enough commits in each way.
func (r *run) goOn() {
	r.t.Helper()
	from, begun := 0, false
	harness.Eventually(r.t, goOnWithin, "the applications to commit", func() (err error) {
		r.tend()
		if !begun {
			if from, err = r.world.count("SELECT COALESCE(MAX(seq), 0) FROM journal"); err != nil {
				return err
			}
			begun = true
		}
		for way := ledger.Direct; way <= ledger.Captured; way++ {
			n, err := r.world.count(fmt.Sprintf("SELECT COUNT(*) FROM journal WHERE seq > %d AND k LIKE '%s%%'", from, writer.PrefixJSON(way)))
			if err == nil && n < goOnCommits {
				err = fmt.Errorf("%w: %d commits, %s", errStill, n, way)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// endApps stops one application with SIGTERM, and kills the others while they work.
func (r *run) endApps() {
	r.t.Helper()
	r.tend()
	order := r.rng.Perm(len(r.apps))
	for i, n := range order {
		signal := syscall.SIGKILL
		if i == 0 {
			signal = syscall.SIGTERM
		}
		r.signal(r.apps[n], signal)
	}
	for _, a := range r.apps {
		r.ended(a)
	}
}

// ended waits for an application that was stopped, and returns its exit code.
func (r *run) ended(a *instance) int {
	r.t.Helper()
	code := a.Wait(r.t, exitWithin)
	if !slices.Contains([]int{exitClean, exitLeftovers, exitEarly, exitKilled}, code) {
		r.complain("%s exited with %d:\n%s", a.name, code, tailOf(a.Output()))
	}
	return code
}

func (r *run) signal(a *instance, s syscall.Signal) {
	r.t.Helper()
	a.ends = a.ends || s == syscall.SIGKILL || s == syscall.SIGTERM
	if err := a.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}
