package mysql

import (
	"context"
	"errors"
	"sync"
	"time"
)

// readingsApart is the least time between the readings of two readers of one server. With less than 100 ms, the later one would
// get the rows of the earlier one.
const readingsApart = 110 * time.Millisecond

// turns keeps the readings of several readers apart.
type turns struct {
	mu   sync.Mutex
	next time.Time
}

// take returns the time of a reading that is not before the given one, and reserves it.
func (t *turns) take(earliest time.Time) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest.Before(t.next) {
		earliest = t.next
	}
	t.next = earliest.Add(readingsApart)
	return earliest
}

// ended notes the end of a reading, from which the server counts its 100 ms.
func (t *turns) ended() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if after := time.Now().Add(readingsApart); after.After(t.next) {
		t.next = after
	}
}

// ReadFresh returns a reading that is certainly not older than the call of begins, which it makes just before it reads. It
// returns [ErrFrozen] if another program reads INNODB_TRX so often that the server does not update it.
func (r *TransactionReader) ReadFresh(ctx context.Context, begins func()) (Reading, error) {
	if time.Since(r.opened) > connectionLifeMax {
		r.Release()
	}
	reading, err := r.prove(ctx, begins)
	if errors.Is(err, ErrFrozen) {
		return Reading{}, err
	}
	return reading, r.judge(ctx, err)
}
