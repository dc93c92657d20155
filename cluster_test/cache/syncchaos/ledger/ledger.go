// Package ledger is an application's record of its own transactions, line by line, in a file that survives its process.
// The final check uses it instead of anything that the product reports. Each line is one write at the end of the file,
// so after a kill only the last line can be incomplete.
package ledger

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// ErrGap means that lines are missing or broken.
var ErrGap = errors.New("ledger: lines are missing")

// Kinds of lines.
const (
	Begin      = "begin"       // a process of an application has started
	Intent     = "intent"      // a transaction is about to begin
	Committed  = "committed"   // its commit was confirmed
	Unknown    = "unknown"     // its commit was not confirmed, but may have happened
	RolledBack = "rolled_back" // it did not happen, and can no longer happen
	Later      = "later"       // the SDK was asked to send its events in the background
	Kept       = "kept"        // the SDK could not send its events now, keeps them, and will send them again
	Accepted   = "accepted"    // the cluster has its events
	Forgotten  = "forgotten"   // its outcome is deliberately never reported
)

// Way is how the cluster learns of a change.
type Way int

const (
	Direct      Way = iota + 1 // the application reports it after the commit
	Prepared                   // the application announces it before the transaction
	OutboxTable                // the event is a row that the same transaction writes
	Trigger                    // a trigger writes that row
	Captured                   // the leader reads it from the binary log
)

func (w Way) String() string {
	return [...]string{"unknown", "direct", "prepared", "outbox", "trigger", "captured"}[w]
}

// Line is one line. A serial names a transaction, and is a column of the rows that it writes.
type Line struct {
	N      int     `json:"n"` // from 1, without a gap
	Op     string  `json:"op"`
	Life   string  `json:"life,omitempty"`
	Serial string  `json:"serial,omitempty"`
	Way    Way     `json:"way,omitempty"`
	Doomed bool    `json:"doomed,omitempty"` // it will be rolled back on purpose
	Events []Event `json:"events,omitempty"` // accepted events with their tokens
}

// Event is an accepted event. It has a PK if the mapping's key columns are its primary key, and a Key otherwise.
type Event struct {
	Mapping string `json:"mapping"`
	PK      string `json:"pk,omitempty"`
	Key     string `json:"key,omitempty"`
	Token   uint64 `json:"token"`
}

// Book is a ledger that is being written. Many goroutines may use it.
type Book struct {
	mu   sync.Mutex
	file *os.File
	n    int
}

// Open creates a new file.
func Open(path string) (*Book, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return &Book{file: file}, nil
}

// Write numbers a line and appends it.
func (b *Book) Write(l Line) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	l.N = b.n + 1
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if _, err := b.file.Write(append(text, '\n')); err != nil {
		return err
	}
	b.n++
	return nil
}

// Close closes the file.
func (b *Book) Close() error { return b.file.Close() }

// Read returns the lines of a file, without a last line that is incomplete. If lines are missing, it returns ErrGap
// together with the existing lines; if a line is broken, only ErrGap.
func Read(path string) ([]Line, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var lines []Line
	var gap error
	for in := bufio.NewReader(file); ; {
		text, err := in.ReadBytes('\n')
		switch {
		case errors.Is(err, io.EOF):
			return lines, gap
		case err != nil:
			return nil, err
		}
		var l Line
		if err := json.Unmarshal(bytes.TrimSpace(text), &l); err != nil {
			return nil, fmt.Errorf("%w: %s after line %d: %w", ErrGap, path, len(lines), err)
		}
		if l.N != len(lines)+1 && gap == nil {
			gap = fmt.Errorf("%w: %s has line %d in place %d", ErrGap, path, l.N, len(lines)+1)
		}
		lines = append(lines, l)
	}
}
