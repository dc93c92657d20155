package pool

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	envFolder = "QUIESCE_TEST_POOL"
	envSlots  = "QUIESCE_TEST_SLOTS"

	// WaitedAttribute is the attribute in the output of go test that says how long a test has waited for its slot.
	WaitedAttribute = "waited"

	slotsDefault = 16 // each slot can have a database server, which needs memory

	retryEvery = 20 * time.Millisecond
	unlimited  = 10_000
)

// T is a test, or a program that acts like one.
type T interface{ Name() string }

// holder is a test that has asked for a slot.
type holder struct {
	entered sync.Once
	lent    chan struct{} // full while a subtest uses the slot
}

var (
	holders sync.Map                 // by the name of the test
	turn    = make(chan struct{}, 1) // only one test of a binary looks for a free slot, and the others queue up here
)

// Size returns the number of slots.
func Size() int {
	if slots, err := strconv.Atoi(os.Getenv(envSlots)); err == nil && slots > 0 {
		return slots
	}
	return slotsDefault
}

// Use lets the pool limit the parallel tests of a package, in place of the flag -parallel. Call it from TestMain.
//
// Both limits together could deadlock: tests that wait for a slot would keep the subtests of its holder from starting.
func Use() {
	flag.Parse()
	parallel := flag.Lookup("test.parallel")
	switch {
	case os.Getenv(envFolder) != "":
		_ = parallel.Value.Set(strconv.Itoa(unlimited)) // any number is valid
	case parallel.Value.String() == parallel.DefValue:
		_ = parallel.Value.Set(strconv.Itoa(2 * runtime.GOMAXPROCS(0)))
	}
}

// Enter waits until the test has a slot, and its shares of the CPUs. Call it after t.Parallel, before the test starts a clock, and not in a bubble of
// testing/synctest. Later calls by the same test return at once.
func Enter(t T) {
	test, isTest := t.(testing.TB)
	if !isTest || os.Getenv(envFolder) == "" {
		return
	}
	stored, _ := holders.LoadOrStore(t.Name(), &holder{lent: make(chan struct{}, 1)})
	stored.(*holder).entered.Do(func() {
		began := time.Now()
		release, err := awaitSlot(parentSlot(t.Name()), weightOf(t.Name()))
		if err != nil {
			test.Fatalf("take a slot of the pool: %v", err)
		}
		test.Attr(WaitedAttribute, time.Since(began).Round(time.Millisecond).String())

		usage.open(t.Name())
		test.Cleanup(func() {
			test.Attr(UsageAttribute, usage.close(t.Name()))
			holders.Delete(t.Name())
			release()
		})
	})
}

// Parallel is t.Parallel for a test that has no server, but whose timeouts would expire if all tests of its package ran at once.
func Parallel(t *testing.T) {
	t.Parallel()
	Enter(t)
}

// parentSlot returns the slot of the nearest enclosing test that has one, or nil.
func parentSlot(name string) chan struct{} {
	for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
		if stored, found := holders.Load(parent); found {
			return stored.(*holder).lent
		}
	}
	return nil
}

// awaitSlot takes the parent's slot, or a slot of the pool with that many shares, whichever is free first.
func awaitSlot(parent chan struct{}, shares int) (release func(), err error) {
	giveBack := func() { <-parent }
	select {
	case parent <- struct{}{}:
		return giveBack, nil
	default:
	}

	select {
	case parent <- struct{}{}:
		return giveBack, nil
	case turn <- struct{}{}:
		defer func() { <-turn }()
	}

	wanted := admission{}
	for {
		admitted, err := wanted.advance(shares)
		if err != nil {
			wanted.releaseAll()
			return nil, err
		}
		if admitted {
			return wanted.releaseAll, nil
		}

		select {
		case parent <- struct{}{}:
			wanted.releaseAll()
			return giveBack, nil
		case <-time.After(retryEvery):
		}
	}
}

// Exists reports whether the run has a pool.
func Exists() bool { return os.Getenv(envFolder) != "" }

// Lease reserves one of the [Size] paths of a kind until release is called. Whatever the last holder has left at the path is
// still there. Lease does not wait: the path is empty if all paths are taken, or if the run has no pool.
func Lease(kind string) (leased string, release func(), err error) { return lease(kind, Size()) }

func lease(kind string, paths int) (leased string, release func(), err error) {
	folder := os.Getenv(envFolder)
	if folder == "" {
		return "", nil, nil
	}
	for i := range paths {
		leased = filepath.Join(folder, fmt.Sprint(kind, "-", i))
		lock, err := os.OpenFile(leased+".lock", os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return "", nil, err
		}
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return leased, func() { unlock(lock) }, nil
		}
		_ = lock.Close() // nothing was written
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return "", nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
	}
	return "", nil, nil
}

// unlock does not rely on Close, because a child process has a copy of the descriptor while it starts.
func unlock(lock *os.File) {
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_UN)
	_ = lock.Close()
}
