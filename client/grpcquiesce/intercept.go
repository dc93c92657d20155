package grpcquiesce

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quiescehq/quiesce/client"
)

// Option describes methods of the server. A method has its full name, such as "/shop.Orders/Get"; "/shop.Orders/" means
// all methods of a service.
type Option func(*calls)

// Reads declares methods that only read. They are served while the service is read-only; all others are refused then.
func Reads(methods ...string) Option { return func(c *calls) { c.reads = append(c.reads, methods...) } }

// Endless declares streams that last as long as the client listens. When the instance stops, the context of such a
// stream ends, Recv returns, and the client gets codes.Unavailable, after which it connects to another instance.
func Endless(methods ...string) Option {
	return func(c *calls) { c.endless = append(c.endless, methods...) }
}

// healthService is always served, and never counted.
const healthService = "/grpc.health.v1.Health/"

// calls counts and refuses incoming calls for an instance.
type calls struct {
	app            *client.App
	reads, endless []string
	readYourWrites bool
}

func newCalls(app *client.App, opts []Option) *calls {
	c := &calls{app: app}
	for _, opt := range opts {
		opt(c)
	}
	return c
}

// Interceptors returns interceptors for a server that a framework creates. They count calls, and refuse new ones with
// codes.Unavailable while the instance stops. They must be the first interceptors. [Serve] adds them by itself.
func Interceptors(app *client.App, opts ...Option) (grpc.UnaryServerInterceptor, grpc.StreamServerInterceptor) {
	c := newCalls(app, opts)
	return c.unary, c.stream
}

func (c *calls) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if among(info.FullMethod, healthService) {
		return handler(ctx, request)
	}
	ctx, leave, err := c.app.AdmitCall(ctx, info.FullMethod, among(info.FullMethod, c.reads...))
	if err != nil {
		return nil, refusal(err)
	}
	defer leave()
	if await := c.barrierFor(ctx, info.FullMethod); await != nil {
		defer await()
	}

	err = errPanic // unless the handler returns
	defer func() { c.countAnswer(ctx, err) }()
	response, err := handler(ctx, request)
	return response, err
}

func (c *calls) stream(server any, s grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if among(info.FullMethod, healthService) {
		return c.untilStop(server, s, s.Context(), handler)
	}
	ctx, leave, err := c.app.AdmitCall(s.Context(), info.FullMethod, among(info.FullMethod, c.reads...))
	if err != nil {
		return refusal(err)
	}
	defer leave()
	if await := c.barrierFor(ctx, info.FullMethod); await != nil {
		defer await()
		s = heldStream{ServerStream: s, await: await}
	}
	if among(info.FullMethod, c.endless...) {
		return c.untilStop(server, s, ctx, handler)
	}

	c.app.NoteStream(ctx)
	err = errPanic // unless the handler returns
	defer func() { c.countAnswer(ctx, err) }()
	err = handler(server, &stream{ServerStream: s, ctx: ctx})
	return err
}

var errPanic = errors.New("the handler has panicked")

// countAnswer counts a call with an HTTP status of the class that corresponds to its code.
func (c *calls) countAnswer(ctx context.Context, err error) {
	var connection string
	if caller, isKnown := peer.FromContext(ctx); isKnown && caller.Addr != nil {
		connection = caller.Addr.String()
	}

	switch status.Code(err) {
	case codes.OK:
		c.app.CountStatus(ctx, connection, http.StatusOK)
	case codes.Unknown, codes.Internal, codes.Unavailable, codes.Unimplemented, codes.DataLoss, codes.DeadlineExceeded:
		c.app.CountStatus(ctx, connection, http.StatusInternalServerError)
	default:
		c.app.CountStatus(ctx, connection, http.StatusBadRequest)
	}
}

// untilStop serves a stream until the instance ends its streams.
func (c *calls) untilStop(server any, s grpc.ServerStream, ctx context.Context, handler grpc.StreamHandler) error {
	ctx = c.app.StreamContext(ctx)
	err := handler(server, &endless{stream{ServerStream: s, ctx: ctx}})
	if stopping := (*client.StopError)(nil); s.Context().Err() == nil && errors.As(context.Cause(ctx), &stopping) {
		return refusal(client.ErrStopping)
	}
	return err
}

// among reports whether a method is in a list, or belongs to a service in it.
func among(method string, some ...string) bool {
	for _, one := range some {
		if method == one || strings.HasSuffix(one, "/") && strings.HasPrefix(method, one) {
			return true
		}
	}
	return false
}

// refusal returns codes.Unavailable: clients with a retry policy try again, at another instance if they can.
func refusal(err error) error {
	if errors.Is(err, client.ErrReadOnly) {
		return status.Error(codes.Unavailable, "the service takes no changes at present")
	}
	return status.Error(codes.Unavailable, "this instance is stopping; another one can serve the call")
}

// stream has the context that the gate returned.
type stream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *stream) Context() context.Context { return s.ctx }

// endless is a stream whose Recv returns when its context ends.
type endless struct{ stream }

func (s *endless) RecvMsg(m any) error {
	if s.ctx.Err() != nil { // the receive of an earlier call may still be waiting
		return refusal(client.ErrStopping)
	}
	received := make(chan error, 1)
	go func() { received <- s.ServerStream.RecvMsg(m) }() // returns at the latest when the handler has returned
	select {
	case err := <-received:
		return err
	case <-s.ctx.Done():
		return refusal(client.ErrStopping)
	}
}
