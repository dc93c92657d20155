package trunk

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"time"
)

const (
	frameBytesMax  = 1 << 20
	unsentBytesMax = 64 << 20
	callsMax       = 1 << 15 // at a time: twice the connections that a node accepts
	pingEvery      = time.Second
	silenceMax     = 3 * time.Second // after a ping, and for one write
	// gatherFor is the shortest time between two writes. The first frame after a quiet time does not wait.
	gatherFor = 2 * time.Millisecond
	// yieldEvery is how many goroutines are woken before they may run. Thousands at once would queue before Raft's.
	yieldEvery = 32

	headBytes = 8 + 4
	ping      = 0
)

// readFrames calls visit for each frame until the connection or visit fails.
func readFrames(conn net.Conn, visit func(id uint64, payload []byte) error) error {
	in := bufio.NewReader(conn)
	var head [headBytes]byte
	for n := 1; ; n++ {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return err
		}
		size := binary.BigEndian.Uint32(head[8:])
		if size > frameBytesMax {
			return fmt.Errorf("trunk: a frame of %d bytes", size)
		}

		payload := make([]byte, size)
		if _, err := io.ReadFull(in, payload); err != nil {
			return err
		}
		if err := visit(binary.BigEndian.Uint64(head[:]), payload); err != nil {
			return err
		}

		if n%yieldEvery == 0 {
			runtime.Gosched()
		}
	}
}

// sender gathers frames and writes them.
type sender struct {
	conn net.Conn
	wake chan struct{}

	mu       sync.Mutex
	unsent   []byte
	overflow bool
}

func newSender(conn net.Conn) *sender { return &sender{conn: conn, wake: make(chan struct{}, 1)} }

// send does not block.
func (s *sender) send(id uint64, payload []byte) {
	s.mu.Lock()
	if s.overflow = s.overflow || len(s.unsent) > unsentBytesMax; !s.overflow {
		s.unsent = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(s.unsent, id), uint32(len(payload))), payload...)
	}
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already waiting
	}
}

// run writes until that fails or end is closed. Then it closes the connection.
func (s *sender) run(end <-chan struct{}) {
	defer func() { _ = s.conn.Close() }()
	for {
		select {
		case <-s.wake:
			if !s.flush() {
				return
			}
			<-time.After(gatherFor)
		case <-end:
			s.flush()
			return
		}
	}
}

// flush reports whether the connection is still of use.
func (s *sender) flush() bool {
	s.mu.Lock()
	frames, overflow := s.unsent, s.overflow
	s.unsent = nil
	s.mu.Unlock()
	if len(frames) == 0 {
		return true
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(silenceMax))
	_, err := s.conn.Write(frames)
	return err == nil && !overflow
}
