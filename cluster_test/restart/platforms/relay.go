package platforms

import (
	"context"
	"io"
	"net"
	"sync"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// relay passes connections from one address to another. cut closes them and the listener.
func relay(t harness.T, from, to string) (cut func()) {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var joined sync.WaitGroup
	joined.Go(func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			joined.Go(func() { pass(ctx, in, to) })
		}
	})
	cut = func() {
		_ = listener.Close()
		cancel()
		joined.Wait()
	}
	t.Cleanup(cut)
	return cut
}

// pass copies in both directions until one of them or ctx ends.
func pass(ctx context.Context, in net.Conn, to string) {
	out, err := net.Dial("tcp", to)
	if err != nil {
		_ = in.Close()
		return
	}
	end := func() { _, _ = in.Close(), out.Close() }
	defer context.AfterFunc(ctx, end)()
	var joined sync.WaitGroup
	joined.Go(func() { _, _ = io.Copy(in, out); end() })
	joined.Go(func() { _, _ = io.Copy(out, in); end() })
	joined.Wait()
}
