package grpcquiesce

import (
	"context"

	"google.golang.org/grpc"
)

// ReadYourWrites holds back the responses of all methods but those of [Reads] until Redis has the changes that were committed before
// them, as client.App.ReadYourWrites does for HTTP. A stream waits before its first message, and again after each commit with its
// context in a pool of the instance.
func ReadYourWrites() Option { return func(c *calls) { c.readYourWrites = true } }

// barrierFor returns the function to call before each response, or nil if the method needs no barrier.
func (c *calls) barrierFor(ctx context.Context, method string) func() {
	if !c.readYourWrites || among(method, c.reads...) {
		return nil
	}

	await := c.app.BarrierForCall(ctx)
	return func() { await(ctx) }
}

// heldStream calls await before a message can reach the client.
type heldStream struct {
	grpc.ServerStream
	await func()
}

func (s heldStream) SendMsg(m any) error {
	s.await()
	return s.ServerStream.SendMsg(m)
}
