package client

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// countedLife is the life of a lock that counts the functions which wait for its end.
type countedLife struct {
	context.Context
	done    chan struct{}
	waiting atomic.Int64
}

func (l *countedLife) Done() <-chan struct{} { return l.done }

func (l *countedLife) AfterFunc(func()) (stop func() bool) {
	l.waiting.Add(1)
	return func() bool { l.waiting.Add(-1); return true }
}

func TestLockContext_LeavesNothingWhenItsParentHasEnded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		life := &countedLife{Context: context.Background(), done: make(chan struct{})}
		job, cancel := context.WithCancel(t.Context())
		(&hold{life: life}).Context(job)
		during := life.waiting.Load()
		cancel()
		synctest.Wait()
		if after := life.waiting.Load(); during != 1 || after != 0 {
			t.Errorf("the lock keeps %d contexts during the job and %d after it", during, after)
		}
	})
}
