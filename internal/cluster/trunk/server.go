package trunk

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// Handler answers one call. It must return soon after ctx ends.
type Handler func(ctx context.Context, request []byte) []byte

// server is the end that answers.
type server struct {
	out      *sender
	handle   Handler
	handlers sync.WaitGroup

	mu    sync.Mutex
	calls map[uint64]context.CancelFunc
}

// Serve answers calls, each in a goroutine of its own, until the connection or ctx ends. It sends the answers of the
// calls that it has begun, closes the connection, and returns why it stopped reading.
func Serve(ctx context.Context, conn net.Conn, handle Handler) error {
	s := &server{out: newSender(conn), handle: handle, calls: map[uint64]context.CancelFunc{}}
	answered := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() { s.out.run(answered) })
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	ctx, cancel := context.WithCancel(ctx)
	err := readFrames(conn, func(id uint64, request []byte) error { return s.receive(ctx, id, request) })
	cancel()
	s.handlers.Wait()
	close(answered)
	writing.Wait()
	return err
}

func (s *server) receive(ctx context.Context, id uint64, request []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	cancel, running := s.calls[id]
	switch {
	case id == ping:
		s.out.send(ping, nil)
	case running:
		cancel()
	case len(request) == 0: // it was answered meanwhile
	case len(s.calls) >= callsMax:
		return fmt.Errorf("trunk: more than %d calls at a time", callsMax)
	default:
		ctx, s.calls[id] = context.WithCancel(ctx)
		s.handlers.Go(func() { s.answer(id, s.handle(ctx, request)) })
	}
	return nil
}

func (s *server) answer(id uint64, payload []byte) {
	s.out.send(id, payload)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[id]()
	delete(s.calls, id)
}
