package grpcquiesce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quiescehq/quiesce/client"
)

// GOAWAY is sent in the last part of the lame duck, because it takes a round trip.
const (
	partingPart = 8 // lame duck / partingPart
	partingMax  = time.Second
)

// Serve serves gRPC on a TCP address until the instance stops. build creates the server with the given options and
// registers its services. It is called again when a drain is undone, because a stopped grpc.Server cannot serve again.
// Serve adds the health service unless build registers one. If the server fails, the instance drains, and the exit code
// is client.ExitFailed.
//
// The instance becomes ready when [client.App.Run] begins.
func Serve(app *client.App, addr string, build func(options ...grpc.ServerOption) *grpc.Server, opts ...Option) error {
	c := newCalls(app, opts)
	s := &server{app: app, addr: addr, undone: make(chan struct{}, 1)}
	s.build = func() *grpc.Server {
		made := build(grpc.ChainUnaryInterceptor(c.unary), grpc.ChainStreamInterceptor(c.stream))
		if _, has := made.GetServiceInfo()[grpc_health_v1.Health_ServiceDesc.ServiceName]; !has {
			grpc_health_v1.RegisterHealthServer(made, Health(app))
		}
		return made
	}
	first, err := s.open()
	if err != nil {
		return err
	}
	s.addr = first.listener.Addr().String() // the same port after an undo
	name := "grpc " + s.addr
	err = errors.Join(
		app.On(client.PhaseLameDuck, name, s.sendAway, client.Undo(s.reopen)),
		app.On(client.PhaseReject, name, s.finish),
		app.Go(name, s.run, client.Essential()))
	if err != nil {
		_ = first.listener.Close()
		first.Stop()
	}
	return err
}

// server serves an address. Each time a drain is undone, it gets a new grpc.Server.
type server struct {
	app    *client.App
	addr   string
	build  func() *grpc.Server
	undone chan struct{} // holds one

	mu      sync.Mutex
	present *incarnation // nil after run has returned
}

// incarnation is one grpc.Server. It may finish its calls while the next one serves.
type incarnation struct {
	*grpc.Server
	listener *listener
	once     sync.Once
	leaving  atomic.Bool
	left     chan struct{} // closed when all its calls have ended
	before   *incarnation  // the previous one, whose calls may still run
}

func (s *server) open() (*incarnation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, err := listen(s.addr)
	if err != nil {
		return nil, fmt.Errorf("serve gRPC: %w", err)
	}
	s.present = &incarnation{Server: s.build(), listener: l, left: make(chan struct{}), before: s.present}
	return s.present, nil
}

func (s *server) now() *incarnation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.present
}

// run joins everything that serves. Serve has opened the first incarnation; after an undo, run opens the next.
func (s *server) run(ctx context.Context) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	select {
	case <-s.undone: // a leftover from an earlier run
	default:
	}
	for in := s.now(); ; in = nil {
		if in == nil {
			var err error
			if in, err = s.open(); err != nil {
				return err
			}
		}
		failed := make(chan error, 1)
		serving.Go(func() {
			if err := in.Serve(in.listener); err != nil && !in.leaving.Load() {
				failed <- fmt.Errorf("serve gRPC on %s: %w", s.addr, err)
			}
		})
		select {
		case <-s.undone:
		case err := <-failed:
			s.end()
			return err
		case <-ctx.Done():
			s.end()
			return nil
		}
	}
}

// end stops all incarnations without waiting for their calls.
func (s *server) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for in := s.present; in != nil; in = in.before {
		in.leave()
		in.Stop()
	}
	s.present = nil
}

// leave closes the listener and sends GOAWAY on every connection, once.
func (in *incarnation) leave() {
	in.once.Do(func() {
		in.leaving.Store(true)
		_ = in.listener.Close() // must be closed when leave returns, because the next incarnation needs the address
		go func() {
			defer close(in.left)
			in.GracefulStop()
		}()
	})
}

// sendAway sends GOAWAY at the end of the lame duck, when clients find other instances. It delays the next phase until
// they have received it, because later calls would be refused.
func (s *server) sendAway(ctx context.Context) error {
	in := s.now()
	if in == nil {
		return nil
	}
	lameDuck := s.app.LameDuck()
	if _, leave, err := s.app.AdmitCall(ctx, "", true); err != nil {
		lameDuck = 0 // another incarnation has taken over, and calls are already refused
	} else {
		leave()
	}
	pause(ctx, nil, lameDuck-min(lameDuck/partingPart, partingMax))
	if !errors.Is(context.Cause(ctx), client.ErrUndone) {
		in.leave()
		pause(ctx, in.left, partingMax)
	}
	return nil
}

// pause waits until ctx ends, done is closed, or the time has passed.
func pause(ctx context.Context, done <-chan struct{}, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-done:
	case <-ctx.Done():
	}
}

// reopen serves again after an undone drain, if the drain had already sent the clients away.
func (s *server) reopen(context.Context) error {
	if in := s.now(); in != nil && in.leaving.Load() { // otherwise it still serves, or run has ended and will be started again
		select {
		case s.undone <- struct{}{}:
		default:
		}
	}
	return nil
}

// finish waits for the running calls, and closes the connections of those that take too long. A handler may never
// return, and the drain itself waits for it as long as that makes sense.
func (s *server) finish(ctx context.Context) error {
	for in := s.now(); in != nil; in = in.before {
		in.leave()
		select {
		case <-in.left:
			continue
		case <-s.app.RequestCutoff().Done():
			pause(ctx, in.left, partingMax) // for answers that are still being sent
		case <-ctx.Done():
		}
		if errors.Is(context.Cause(ctx), client.ErrUndone) {
			return nil
		}
		in.Stop()
	}
	return nil
}
