package rediscache

import (
	"context"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Scanner lists the keys of a target that match a pattern. It can be stopped after any batch, and resumed later, also from the
// Cursor and Life of another Scanner. It belongs to one goroutine, and must be closed.
type Scanner struct {
	Target    Sweeper
	Pattern   string // of SCAN MATCH
	PerSecond uint64 // keys that the server may examine; 0 means no limit
	Strides   bool   // a distant server examines more keys in each call while few of them match

	Cursor uint64 // 0 before the first key, and after the last
	Life   string // of the target, for which Cursor is valid; empty if that is not known
	Size   uint64 // the number of keys that the target had when it was last asked

	sweep Sweep
}

// Run passes batches of keys to take, until that returns false or the last key was passed. If the target has another Life by
// now, it begins again with the first key. After an error it can be called again.
func (s *Scanner) Run(ctx context.Context, take func(Scanned) (more bool)) error {
	if err := s.open(ctx); err != nil {
		return err
	}

	for {
		began := time.Now()
		batch, err := s.sweep.Scan(ctx, s.Pattern, s.Cursor)
		if err != nil {
			s.Close()
			return err
		}

		s.Cursor = batch.Cursor
		more := take(batch)
		if !more || s.Cursor == 0 {
			return nil
		}

		if err := pause.For(ctx, s.timeFor(batch)-time.Since(began)); err != nil {
			return err
		}
	}
}

func (s *Scanner) timeFor(batch Scanned) time.Duration {
	if s.PerSecond == 0 {
		return 0
	}
	return time.Duration(batch.Looked) * time.Second / time.Duration(s.PerSecond)
}

func (s *Scanner) open(ctx context.Context) error {
	if s.sweep != nil {
		return nil
	}
	sweep, err := s.Target.BeginSweep(ctx)
	if err != nil {
		return err
	}
	life := sweep.Identity().Life
	if s.Life != "" && s.Life != life {
		s.Cursor = 0
	}
	sweep.pace().mayGrow = s.Strides
	s.sweep = sweep
	s.Life = life
	s.Size = sweep.Size()
	return nil
}

// Close releases the connections. The next Run opens others.
func (s *Scanner) Close() {
	if s.sweep != nil {
		s.sweep.Close()
		s.sweep = nil
	}
}

// CommonPrefix returns the longest text with which all the given ones begin. There must be at least one.
func CommonPrefix(texts []string) string {
	prefix := texts[0]
	for _, text := range texts[1:] {
		for !strings.HasPrefix(text, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}
