package main

import (
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
)

const repeatsMax = 30

// meter collects what the timed sections of one operation cost.
type meter struct {
	bystander string // the session whose lock calls run beside an operation
	isBeside  bool   // the bystander's waits are measured, and not the CPU time, to which its calls would add
	cpu       []time.Duration
	wait      time.Duration
}

// cost is what an operation costs at one size.
type cost struct {
	cpu  time.Duration // median
	wait time.Duration // of the longest lock call beside it
}

// repeat runs an operation until the time is over, but at least once.
func (w *world) repeat(op operation, each time.Duration, isBeside bool) {
	w.isBeside = isBeside
	began := time.Now()
	for range repeatsMax {
		op.run(w)
		if time.Since(began) >= each {
			return
		}
	}
}

// costOf measures an operation. Waits are measured only at the larger size.
func (w *world) costOf(op operation, each time.Duration) cost {
	w.cpu, w.wait = nil, 0
	w.repeat(op, each, false)
	if w.scale > 1 {
		w.repeat(op, each, true)
	}
	return cost{cpu: median(w.cpu), wait: w.wait}
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

func (w *world) nodeCPU() time.Duration {
	cpu, err := system.PreciseCPU(w.q.PID(0))
	w.check(err)
	return cpu
}

// timed runs the section of an operation that counts.
func (w *world) timed(section func()) {
	if !w.isBeside {
		before := w.nodeCPU()
		section()
		w.cpu = append(w.cpu, w.nodeCPU()-before)
		return
	}

	var isOver atomic.Bool
	var bystander errgroup.Group
	bystander.Go(func() error {
		for {
			if err := w.lockCycle(); err != nil || isOver.Load() {
				return err
			}
		}
	})
	defer func() {
		isOver.Store(true)
		w.check(bystander.Wait())
	}()
	section()
}

func (w *world) lockCycle() error {
	call := func(path string, body, out any) error {
		began := time.Now()
		err := w.send(http.MethodPost, path, body, out)
		w.wait = max(w.wait, time.Since(began))
		return err
	}

	var got api.Acquired
	if err := call("/v1/locks/acquire", acquire(w.bystander, "bystander"), &got); err != nil {
		return err
	}
	return call("/v1/locks/release", api.ReleaseLocks{Session: w.bystander, Locks: got.Grants}, nil)
}
