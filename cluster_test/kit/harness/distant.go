package harness

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"
)

const (
	parcelBytesMax = 32 << 10
	parcelsMax     = 1_024 // on their way in one direction
)

// Distant returns an address on loopback that leads to a server with a longer round trip, until t ends.
func Distant(t T, server string, roundTrip time.Duration) string {
	if roundTrip == 0 {
		return server
	}
	ctx, cancel := context.WithCancel(context.Background()) // the nodes, which are started later, end first
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { connect(ctx, near, server, roundTrip/2) })
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// connect passes the bytes of a connection to a server and back, until either side or ctx ends.
func connect(ctx context.Context, near net.Conn, server string, oneWay time.Duration) {
	far, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		_ = near.Close()
		return
	}
	hangUp := func() { _, _ = near.Close(), far.Close() }
	defer context.AfterFunc(ctx, hangUp)()
	var running sync.WaitGroup
	for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
		parcels := make(chan parcel, parcelsMax)
		running.Go(func() { collect(ends[0], parcels) })
		running.Go(func() {
			defer hangUp()
			for p := range parcels {
				time.Sleep(oneWay - time.Since(p.sent))
				_, _ = ends[1].Write(p.bytes) // after a failure, the other direction hangs up
			}
		})
	}
	running.Wait()
}

type parcel struct {
	bytes []byte
	sent  time.Time
}

// collect reads a connection to its end.
func collect(from net.Conn, parcels chan<- parcel) {
	defer close(parcels)
	buffer := make([]byte, parcelBytesMax)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		parcels <- parcel{bytes: bytes.Clone(buffer[:n]), sent: time.Now()}
	}
}
