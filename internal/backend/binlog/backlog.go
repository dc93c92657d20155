package binlog

// The keys of a large cascade need many seconds to be delivered. If the stream waited for that, its snapshots would expire, and it would
// miss the rows of the next cascade. The keys are in memory anyway, so it sets their batches aside, and reads on.

// backlog has full batches that come before the present one, oldest first.
type backlog struct {
	batches   []Batch
	keys      int
	ofCascade int // the number of batches up to the last one with keys of a cascade
}

// next removes the oldest batch, and returns it.
func (l *backlog) next() Batch {
	b := l.batches[0]
	l.batches[0] = Batch{}
	l.batches = l.batches[1:]
	l.keys -= len(b.Keys)
	l.ofCascade = max(0, l.ofCascade-1)
	return b
}

// setAside moves the full batch to the backlog, if it belongs to a cascade or waits behind one. It returns false if the stream must wait
// for room instead. The caller holds mu.
func (s *Stream) setAside() bool {
	l := &s.backlog
	followsCascade := s.current.cascaded || l.ofCascade > 0
	if !followsCascade || l.keys >= keptRowsMax {
		return false
	}

	// Only its keys are limited, so its rows are read instead.
	b := s.cutBatch(0)
	for i := range b.Keys {
		b.Keys[i].Image = nil
	}

	l.batches = append(l.batches, b)
	l.keys += len(b.Keys)
	if s.current.cascaded {
		l.ofCascade = len(l.batches)
	}
	return true
}

// HasBacklog reports whether [Stream.Take] would leave further batches.
func (s *Stream) HasBacklog() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.backlog.batches) > 0
}
