package operators

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const fleetFolder = "cluster_test/cluster/operators/testdata/fleet"

// fleet is a running testdata/fleet.
type fleet struct {
	*harness.Process
	t    *testing.T
	addr string
}

type fleetCounts struct{ Holding, Lost, Stolen, Doubles, Current, Behind int }

func startFleet(t *testing.T, c *harness.Cluster, program string) *fleet {
	f := &fleet{t: t, addr: harness.FreeAddr(t)}
	f.Process = harness.Exec(t, program, filepath.Join(t.TempDir(), "log"), c.Env(), f.addr)
	c.Await("the fleet to listen", func() error {
		_, err := f.get("/")
		return err
	})
	return f
}

func (f *fleet) get(path string) ([]byte, error) {
	answer, err := http.Get("http://" + f.addr + path)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(answer.Body)
}

func (f *fleet) ask(format string, values ...any) []byte {
	body, err := f.get(fmt.Sprintf(format, values...))
	if err != nil {
		f.t.Fatalf("the request to the fleet failed: %v\n%s", err, f.Output())
	}
	return body
}

// counts fails the test if a lock has ever had two holders.
func (f *fleet) counts() (now fleetCounts) {
	if err := json.Unmarshal(f.ask("/"), &now); err != nil || now.Doubles > 0 {
		f.t.Fatalf("%d locks had two holders (%v)", now.Doubles, err)
	}
	return now
}

// settle waits until all clients have held their locks for steadyFor, and no barrier has failed in the first barriersSteadyFor of that.
// It returns how long it took until that period began, or false if the period does not begin within a limit.
func (f *fleet) settle(clients int, limit time.Duration) (took time.Duration, settled bool) {
	began := time.Now()
	said := began
	for last := f.counts(); time.Since(began) < took+steadyFor; {
		time.Sleep(100 * time.Millisecond)
		now := f.counts()
		barriersFail := now.Behind > last.Behind && time.Since(began) < took+barriersSteadyFor
		if now.Holding < clients || now.Lost > last.Lost || barriersFail {
			took = time.Since(began)
		}
		if time.Since(said) > 5*time.Second {
			said = time.Now()
			f.t.Logf("after %2.0f s: %+v", time.Since(began).Seconds(), now)
		}
		if took > limit {
			return took, false
		}
		last = now
	}
	return took, true
}

// limitProcessor holds a node to a share of one core in each 100 ms, as the quota of a container does. It stops and continues the
// process with signals, until the test or the process ends.
func limitProcessor(t *testing.T, n *harness.Node, share float64) {
	pid := n.PID()
	creditMax := time.Duration(share * float64(100*time.Millisecond))
	var limiting sync.WaitGroup
	t.Cleanup(limiting.Wait)
	limiting.Go(func() {
		used, _ := processorTime(pid)
		before := time.Now()
		state := syscall.SIGCONT
		for credit := time.Duration(0); t.Context().Err() == nil; {
			time.Sleep(5 * time.Millisecond)
			total, err := processorTime(pid)
			if err != nil {
				return
			}
			now := time.Now()
			credit += time.Duration(share*float64(now.Sub(before))) - (total - used)
			credit = min(max(credit, -creditMax), creditMax)
			used = total
			before = now
			wanted := syscall.SIGCONT
			if credit < 0 {
				wanted = syscall.SIGSTOP
			}
			if wanted != state {
				state = wanted
				_ = syscall.Kill(pid, state) // the next round notices an ended process
			}
		}
	})
}

func processorTime(pid int) (time.Duration, error) {
	var used unix.Timespec
	clock := int32(^pid<<3 | 2) // what clock_getcpuclockid returns
	err := unix.ClockGettime(clock, &used)
	return time.Duration(used.Nano()), err
}
