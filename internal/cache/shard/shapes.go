package shard

import (
	"maps"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// shapesLast is short, because a shape does not show the order of a primary key.
const shapesLast = 10 * time.Second

// Shapes remembers the columns of shapes. A migration of hundreds of shards has their mapping judged after each statement, and all changes
// of the source wait for that. The zero value is ready to use, and is safe for concurrent use.
type Shapes struct {
	mu    sync.Mutex
	known map[shapeOf]describedShape
}

type shapeOf struct {
	source string
	tables mapping.TableName
	shape  string
}

type describedShape struct {
	columns []mapping.Column
	at      time.Time
}

// columns returns the remembered columns of a shape, or those that describe returns. The caller must not change them.
func (s *Shapes) columns(of shapeOf, describe func() ([]mapping.Column, bool)) ([]mapping.Column, bool) {
	s.mu.Lock()
	maps.DeleteFunc(s.known, func(_ shapeOf, d describedShape) bool { return time.Since(d.at) > shapesLast })
	remembered, isKnown := s.known[of]
	s.mu.Unlock()
	if isKnown {
		return remembered.columns, true
	}

	columns, isKnown := describe()
	if !isKnown {
		return nil, false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[shapeOf]describedShape{}
	}
	s.known[of] = describedShape{columns, time.Now()}
	return columns, true
}
