package client

import "context"

// lifecycle holds the contexts and channels that end when the instance stops. If a drain is undone, those that have ended
// are replaced, and the others stay. A context from before stays ended.
type lifecycle struct {
	stopping   *ending       // ends when there is a reason to stop, before the drain is granted: App.Stopping
	draining   chan struct{} // closed when phase lameduck begins
	streams    *ending       // ends when phase lameduck begins: App.Stream
	work       *ending       // ends when phase reject begins: App.Context, and streams that began after phase lameduck
	background *ending       // ends when phase consumers begins: App.Go
	cutoff     *ending       // ends when phase consumers can wait no longer: App.Cutoff
	undone     chan struct{} // closed when the drain was undone
}

func newLifecycle() *lifecycle {
	return &lifecycle{stopping: newEnding(), draining: make(chan struct{}), streams: newEnding(),
		work: newEnding(), background: newEnding(), cutoff: newEnding(), undone: make(chan struct{})}
}

func (l *lifecycle) renewed() *lifecycle {
	next := &lifecycle{stopping: l.stopping.renewed(), draining: l.draining, streams: l.streams.renewed(),
		work: l.work.renewed(), background: l.background.renewed(), cutoff: l.cutoff.renewed(), undone: make(chan struct{})}
	if l.begun() {
		next.draining = make(chan struct{})
	}
	return next
}

func (l *lifecycle) begun() bool {
	select {
	case <-l.draining:
		return true
	default:
		return false
	}
}

// Stopping returns a context that ends as soon as the instance has a reason to stop, such as SIGTERM, even if it still waits for
// permission and serves meanwhile. Use it to leave long work to other instances. If the drain is undone, the context stays ended, and
// Stopping returns a new one.
func (a *App) Stopping() context.Context { return a.present.Load().stopping.ctx }

// Draining returns a channel that is closed when a drain begins: the instance is no longer ready, but serves for a
// while. If the drain is undone, the channel stays closed, and Draining returns a new one.
func (a *App) Draining() <-chan struct{} { return a.present.Load().draining }

// Closed returns a channel that is closed when the instance has ended for good.
func (a *App) Closed() <-chan struct{} { return a.life.Done() }

// Context returns a context that ends when the instance accepts no new work. Its cause is a *StopError. Use it for
// background work that starts new tasks. Work that must be finished belongs into Flush, which has another context. If
// the drain is undone, the context stays ended, and Context returns a new one. [App.Go] restarts its work by itself.
func (a *App) Context() context.Context { return a.present.Load().work.ctx }

// Cutoff returns a context for background work that should be finished rather than interrupted, such as one run of a scheduled job. It
// ends only when a drain can wait no longer for the functions of [App.Go], which leaves them up to two seconds to return. A drain without
// a deadline, such as that of a rollout, waits until they have returned. Call it for each piece of work, because it may return a new
// context after a drain was undone.
func (a *App) Cutoff() context.Context { return a.present.Load().cutoff.ctx }

// serving reports whether the instance accepts new traffic.
func (a *App) serving() bool {
	return !a.present.Load().begun() && a.isReady.Load() && !a.paused.Load() && a.whyFailing() == ""
}

// beginDrain makes the instance not ready. Each drain calls it once.
func (a *App) beginDrain(why error) {
	a.gate.duck()
	l := a.present.Load()
	close(l.draining)
	l.streams.end(why)
	a.gate.drains.Add(1)
	a.gate.turns.tell()
}

// serveOn makes the instance serve again after a drain was undone. It replaces what new requests use before the gate
// admits them.
func (a *App) serveOn() {
	old := a.present.Load()
	a.tasks.renew()
	a.leftovers.renew()
	a.hijacked.renew()
	a.gate.hard.Store(a.gate.hard.Load().renewed())
	a.present.Store(old.renewed())
	a.background.resume()
	a.gate.set(gateOpen)
	if a.member.isFenced() { // fenced meanwhile; fence sets this flag before it closes the gate
		a.gate.set(gateReject)
	}
	a.gate.turns.tell()
	close(old.undone)
}
