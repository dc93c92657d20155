package grpcquiesce_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quiescehq/quiesce/client/grpcquiesce"
)

// The instance has no cluster, so each barrier shows as a failed one.
func TestReadYourWrites_PassesABarrierBeforeTheResponseToAWrite(t *testing.T) {
	t.Parallel()
	for want, option := range map[int64]grpcquiesce.Option{1: grpcquiesce.Reads(), 0: grpcquiesce.Reads("/test.Service/")} {
		in := start(t, &service{talk: echo, call: func(context.Context) error { return nil }}, grpcquiesce.ReadYourWrites(), option)
		var barriers atomic.Int64
		in.app.OnFailedBarrier(func(context.Context) { barriers.Add(1) })
		conn := dial(t, "pick_first", in.addr)

		if err := call(t.Context(), conn); err != nil || barriers.Load() != want {
			t.Errorf("a call has passed %d barriers, want %d: %v", barriers.Load(), want, err)
		}

		barriers.Store(0)
		talk, err := conn.NewStream(t.Context(), &serviceDesc.Streams[0], methodTalk)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(talk.SendMsg(&emptypb.Empty{}), talk.RecvMsg(&emptypb.Empty{}))
		if err != nil || barriers.Load() != want {
			t.Errorf("a stream has passed %d barriers before its first message, want %d: %v", barriers.Load(), want, err)
		}

		_ = conn.Close()
		in.stop()
		in.wait(t)
	}
}
