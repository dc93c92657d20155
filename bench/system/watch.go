package system

import (
	"errors"
	"time"
)

// Watch measures the processor time of some processes from its start.
type Watch struct {
	pids   []int
	before time.Duration
	err    error
}

// StartWatch starts a watch.
func StartWatch(pids ...int) Watch {
	before, err := CPU(pids...)
	return Watch{pids: pids, before: before, err: err}
}

// Used returns the processor time since the start.
func (w Watch) Used() (time.Duration, error) {
	now, err := CPU(w.pids...)
	return now - w.before, errors.Join(w.err, err)
}
