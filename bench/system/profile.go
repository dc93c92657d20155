package system

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const profileMax = 5 * time.Second

// Profiles takes CPU profiles of the leader, of a follower, and of this process, which is the client, until stop is called. Those of the
// nodes need a binary that was built for it. They are named after the case, in dir; without dir none are taken.
// stop adds profiles of the two nodes' heaps.
func (q *Quiesce) Profiles(dir, name string) (stop func()) {
	q.t.Helper()
	if dir == "" {
		return func() {}
	}
	must := func(err error) {
		if err != nil {
			q.t.Fatalf("profiles of %s: %v", name, err)
		}
	}
	must(os.MkdirAll(dir, 0o700))
	leader := q.Leader()
	roles := map[string]*harness.Node{"leader": q.Nodes[leader]}
	if nodes := len(q.Nodes); nodes > 1 {
		roles["follower"] = q.Nodes[(leader+1)%nodes]
	}
	for _, n := range roles {
		n.Signal(syscall.SIGUSR1)
	}
	own, err := os.Create(filepath.Join(dir, name+"-client.pprof"))
	must(err)
	must(pprof.StartCPUProfile(own))
	return func() {
		pprof.StopCPUProfile()
		must(own.Close())
		for role, n := range roles {
			n.Signal(syscall.SIGUSR2)
			harness.Eventually(q.t, profileMax, "the profile of "+n.ID, func() error { // it gets its name when it is complete
				profile, err := os.ReadFile(profileOf(n))
				if err == nil {
					err = os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%s.pprof", name, role)), profile, 0o600)
				}
				return err
			})
			heap, err := os.ReadFile(profileOf(n) + ".heap")
			must(err)
			must(os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%s.heap", name, role)), heap, 0o600))
		}
	}
}

func profileOf(n *harness.Node) string { return n.Dir + ".cpu" }
