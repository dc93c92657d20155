package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const lookAgainMax = time.Minute // longest wait, because cluster time may advance at another speed than the local clock

// prober checks the fences of a source's prepared events whose application reported no outcome. Its fields belong to
// the goroutine of run.
type prober struct {
	task   *Task
	name   string
	source Source
	fails  complaint
}

func newProber(t *Task, name string) *prober {
	return &prober{task: t, name: name, source: t.Sources[name],
		fails: complaint{logger: t.Logger.With("source", name), what: "fences of prepared events are not looked at"}}
}

func (p *prober) run(ctx context.Context) error {
	prepared, stopPrepared := p.task.Log.Watch("prepared", "")
	defer stopPrepared()
	pauses, stopPauses := p.task.Log.Watch("pauses", "")
	defer stopPauses()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := prepared
		if p.fails.failures > 0 {
			changed = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-pauses:
		case <-timer.C:
		}
		timer.Reset(p.step(ctx))
	}
}

// step probes the fences that are due, and returns the time until the next.
func (p *prober) step(ctx context.Context) time.Duration {
	if sleep := p.task.pausedFor(p.name); sleep > 0 {
		return sleep
	}
	due, wait := p.due()
	if len(due) == 0 {
		// Events whose probes failed may have been submitted or cancelled since. While a failure counts, run ignores new events.
		p.fails.recover()
		p.task.states[p.name].setProbeErr(nil)
		return wait
	}
	if err := p.check(ctx, due); err != nil && ctx.Err() == nil {
		p.fails.fail(reason(err), err)
		return pause.Doubled(p.task.config.RetryMin, p.task.config.RetryMax, p.fails.failures-1)
	}
	p.fails.recover()
	return 0
}

// due returns the fences to check now, up to the limit of one log entry, or the time until there is one.
func (p *prober) due() (due []fsm.Prepared, wait time.Duration) {
	now := p.task.Log.Now()
	wait = lookAgainMax
	p.task.Log.View(func(s *fsm.State) {
		s.DuePrepared(p.name, now, func(x fsm.Prepared) bool {
			due = append(due, x)
			return len(due) < fsm.ProbesBatchMax
		})
		if next, ok := s.NextProbe(p.name); ok && next > now {
			wait = min(wait, time.Duration(next-now)*time.Millisecond)
		}
	})
	return due, wait
}

// check runs one round. The probe of an open transaction takes two seconds, so many of them would hold up a committed one for
// many rounds. If the fences do not fit into this round, one query without locks therefore finds the committed ones first.
func (p *prober) check(ctx context.Context, due []fsm.Prepared) error {
	atOnce := p.task.config.ProbesAtOnce
	if len(due) <= atOnce {
		return p.probe(ctx, due)
	}

	cluster := p.task.Log.ClusterID()
	fences := make([]string, len(due))
	for i, x := range due {
		fences[i] = fsm.FenceID(cluster, x.ID)
	}
	committed, _ := p.source.Committed(ctx, fences) // after a failure the probes decide, and report their own errors

	var found []fsm.Probe
	var undecided []fsm.Prepared
	for i, x := range due {
		if committed[fences[i]] {
			found = append(found, p.judge(x, mysql.FenceCommitted))
		} else if len(undecided) < atOnce {
			undecided = append(undecided, x)
		}
	}
	if err := p.log(ctx, found); err != nil {
		return err
	}
	return p.probe(ctx, undecided)
}

// probe probes fences concurrently and logs the results in one entry. Fences without a result stay due.
func (p *prober) probe(ctx context.Context, due []fsm.Prepared) error {
	cluster := p.task.Log.ClusterID()
	var mu sync.Mutex
	var found []fsm.Probe
	var faults []error
	open := 0
	var group errgroup.Group
	for _, x := range due {
		group.Go(func() error {
			verdict, err := p.source.Probe(ctx, fsm.FenceID(cluster, x.ID))
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				faults = append(faults, err)
				return nil
			}
			if verdict == mysql.FenceOpen {
				open++
			}
			found = append(found, p.judge(x, verdict))
			return nil
		})
	}
	_ = group.Wait() // faults has the errors of all of them
	p.task.states[p.name].update(func(s *Status) { s.Open = open })
	p.task.states[p.name].setProbeErr(cmp.Or(faults...))

	return errors.Join(append(faults, p.log(ctx, found))...)
}

// log proposes the verdicts, if there are any.
func (p *prober) log(ctx context.Context, found []fsm.Probe) error {
	if len(found) == 0 {
		return nil
	}
	result, err := p.task.propose(ctx, fsm.ProbePrepared{Probes: found})
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNotLogged, err)
	case result.Refused():
		return fmt.Errorf("%w: %s: %s", errNotLogged, result.Code, result.Detail)
	}
	return nil
}

// judge converts a verdict for the log.
func (p *prober) judge(x fsm.Prepared, verdict mysql.FenceVerdict) fsm.Probe {
	switch verdict {
	case mysql.FenceCommitted:
		return fsm.Probe{ID: x.ID, Verdict: fsm.VerdictCommitted}
	case mysql.FenceRolledBack:
		return fsm.Probe{ID: x.ID, Verdict: fsm.VerdictRolledBack}
	}
	again := pause.Doubled(p.task.config.OpenMin, p.task.config.OpenMax, int(x.Probes))
	return fsm.Probe{ID: x.ID, Verdict: fsm.VerdictOpen, DelayMs: uint64(again.Milliseconds())}
}
