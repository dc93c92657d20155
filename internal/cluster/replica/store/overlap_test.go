package store

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// heldLogs lets each append wait for its result.
type heldLogs struct {
	raft.LogStore
	results chan error
	begun   *atomic.Int32
}

func (h heldLogs) StoreLogs(logs []*raft.Log) error {
	h.begun.Add(1)
	if err := <-h.results; err != nil {
		return err
	}
	return h.LogStore.StoreLogs(logs)
}

// leaderWithPendingAppend returns the stores of a leader whose entry 1 is not on disk yet.
func leaderWithPendingAppend(t *testing.T) (*Stores, heldLogs) {
	disk := heldLogs{raft.NewInmemStore(), make(chan error), new(atomic.Int32)}
	s, err := OpenMemory(Config{NodeID: "n1", Logger: slog.New(slog.DiscardHandler), OnFatal: func(error) {},
		LeadsOthers: func() bool { return true },
		WrapLogs:    func(raft.LogStore) raft.LogStore { return disk }})
	noError(t, err)
	noError(t, s.Logs().StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("pending")}))
	return s, disk
}

func TestOverlap_AllButReadsWaitForThePendingAppendAndShareItsFailure(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*Stores) error{
		"an answer":       func(s *Stores) error { return s.AwaitDurable(1) },
		"the next append": func(s *Stores) error { return s.Logs().StoreLog(&raft.Log{Index: 2, Term: 1}) },
		"a truncation":    func(s *Stores) error { return s.Logs().DeleteRange(1, 1) },
		"the last entry":  func(s *Stores) error { _, err := s.LastEntry(); return err },
		"the first index": func(s *Stores) error { _, err := s.Logs().FirstIndex(); return err },
		"a term":          func(s *Stores) error { return s.Stable().SetUint64([]byte("CurrentTerm"), 2) },
		"another value":   func(s *Stores) error { return s.Stable().Set([]byte("key"), []byte("value")) },
	} {
		for _, result := range []error{nil, errDisk} {
			synctest.Test(t, func(t *testing.T) {
				s, disk := leaderWithPendingAppend(t)
				var read raft.Log
				if err := errors.Join(s.Logs().GetLog(1, &read), s.AwaitDurable(0)); err != nil || string(read.Data) != "pending" {
					t.Errorf("the pending entry reads as %q: %v", read.Data, err)
				}

				if got := s.DurablePart(1); got != 0 {
					t.Errorf("the log counts as durable up to entry %d, want 0", got)
				}

				returned := make(chan error, 1)
				go func() { returned <- call(s) }()
				if synctest.Wait(); len(returned) > 0 {
					t.Errorf("%s has not waited for the disk", name)
				}

				disk.results <- result
				close(disk.results)
				if err := <-returned; !errors.Is(err, result) {
					t.Errorf("%s: got %v, want %v", name, err, result)
				}
				noError(t, s.Close())
			})
		}
	}
}

func TestOverlap_OnlyCommandsReturnEarly(t *testing.T) {
	t.Parallel()
	for _, kind := range []raft.LogType{raft.LogNoop, raft.LogBarrier, raft.LogConfiguration} {
		synctest.Test(t, func(t *testing.T) {
			s, disk := leaderWithPendingAppend(t)
			returned := make(chan error, 1)
			go func() {
				returned <- s.Logs().StoreLogs([]*raft.Log{{Index: 2, Term: 1}, {Index: 3, Term: 1, Type: kind}})
			}()
			if synctest.Wait(); disk.begun.Load() > 1 {
				t.Errorf("an append with a %v has begun beside the pending one", kind)
			}

			disk.results <- nil
			if synctest.Wait(); len(returned) > 0 {
				t.Errorf("an append with a %v has not waited for the disk", kind)
			}
			disk.results <- nil
			noError(t, <-returned)
		})
	}
}

func TestOverlap_CloseWaitsForThePendingAppend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, disk := leaderWithPendingAppend(t)
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		if synctest.Wait(); len(closed) > 0 {
			t.Error("the stores were closed during an append")
		}
		disk.results <- nil
		noError(t, <-closed)
	})
}
