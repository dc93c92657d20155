package pool

import (
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// UsageAttribute is the attribute in the output of go test that has two numbers: the seconds of CPU time that a test has used, and
// the seconds for which it had a slot that no subtest was using.
const UsageAttribute = "usage"

// meter divides CPU time among the tests that have a slot. Nodes and servers are charged to their test. The time of the test
// binary and of its other children has no known owner, so it is split evenly.
type meter struct {
	mu        sync.Mutex
	accounts  map[string]*account // by the name of the test
	divided   time.Duration       // the part of the time of this process and its children that is accounted for
	settledAt time.Time
}

type account struct{ cpu, held time.Duration }

var usage = meter{accounts: map[string]*account{}}

// Charge adds CPU time to a test's usage. It is for a process that is no child of the test binary.
func Charge(t T, cpu time.Duration) {
	usage.mu.Lock()
	defer usage.mu.Unlock()
	if a := usage.accounts[t.Name()]; a != nil {
		a.cpu += cpu
	}
}

// ChargeChild adds the CPU time of a child process that has just ended to a test's usage.
func ChargeChild(t T, child *os.ProcessState) {
	if child == nil {
		return
	}
	cpu := child.UserTime() + child.SystemTime()
	Charge(t, cpu)

	usage.mu.Lock()
	defer usage.mu.Unlock()
	usage.divided += cpu
}

// CPUTime returns the CPU time that running processes have used so far. It returns 0 on a system without /proc.
func CPUTime(pids ...int) (total time.Duration) {
	const tick, userField, systemField = 10 * time.Millisecond, 11, 12 // the fields are counted after the program's name
	for _, pid := range pids {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		_, rest, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(rest); len(fields) > systemField {
			user, _ := strconv.Atoi(fields[userField])
			system, _ := strconv.Atoi(fields[systemField])
			total += time.Duration(user+system) * tick
		}
	}
	return total
}

func (m *meter) open(test string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle()
	m.accounts[test] = &account{}
}

// close returns the value of UsageAttribute.
func (m *meter) close(test string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle()

	a := m.accounts[test]
	delete(m.accounts, test)
	return fmt.Sprintf("%.2f %.2f", a.cpu.Seconds(), a.held.Seconds())
}

// settle accounts for the time since a test last came or went.
func (m *meter) settle() {
	unowned := max(0, resourceTime(syscall.RUSAGE_SELF)+resourceTime(syscall.RUSAGE_CHILDREN)-m.divided)
	elapsed := time.Since(m.settledAt)
	m.divided += unowned
	m.settledAt = time.Now()

	// A test and the subtest that borrows its slot must not both count the time.
	lending := map[string]bool{}
	for test := range m.accounts {
		for parent := path.Dir(test); parent != "."; parent = path.Dir(parent) {
			lending[parent] = true
		}
	}

	for test, a := range m.accounts {
		a.cpu += unowned / time.Duration(len(m.accounts))
		if !lending[test] {
			a.held += elapsed
		}
	}
}

func resourceTime(who int) time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(who, &used) // it fails only for an unknown who
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
