package client

import (
	"context"
	"errors"
	"time"
)

// ErrReadOnly means that the service is read-only, and the call may write.
var ErrReadOnly = errors.New("client: the service is read-only")

// AdmitCall admits a call that does not come through net/http, such as a gRPC call. Adapters for RPC servers and queues
// use it. It does for their calls what [App.Admit] does for HTTP requests. The name is its route, so it should not contain
// an id. Calls that only read are also served while the service is read-only.
//
// Serve the call with the returned context, which ends when a drain cannot wait any longer, and call the function
// afterwards, in a defer. The error is ErrStopping or ErrReadOnly; then nothing is counted.
func (a *App) AdmitCall(ctx context.Context, name string, reads bool) (context.Context, func(), error) {
	if _, err := a.letIn(!reads); err != nil {
		return nil, nil, err
	}
	ctx, leave := a.host(ctx, &visit{pattern: name, writes: !reads})
	return ctx, leave, nil
}

// letIn counts a request, or returns ErrStopping or ErrReadOnly.
func (a *App) letIn(writes bool) (gateMode, error) {
	mode, ok := a.gate.enter()
	if !ok {
		a.gate.late.Add(1)
		return mode, ErrStopping
	}
	if writes && !a.beginWrite() {
		a.gate.leave()
		a.gate.writes.Add(1)
		return mode, ErrReadOnly
	}
	return mode, nil
}

// host returns the context for an admitted request, and a function to call at its end.
func (a *App) host(ctx context.Context, v *visit) (context.Context, func()) {
	g := a.gate
	v.since = time.Now()
	v.caller = ctx
	hard := g.hard.Load().ctx
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, visitKey{}, v))
	v.cancel = cancel
	g.visits.add(v)
	stop := context.AfterFunc(hard, func() { cancel(context.Cause(hard)) })
	return ctx, func() {
		stop()
		cancel(context.Canceled)
		g.visits.remove(v)
		if !g.isOpen() {
			g.hasAnonymousWrite.Store(false)
		}
		if v.writes {
			a.endWrite()
		}
		g.leave()
	}
}
