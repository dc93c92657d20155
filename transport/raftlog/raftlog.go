package raftlog

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// New returns an hclog.Logger that writes to logger, with key-value pairs as attributes. It uses a sink of a silent
// logger, because the hclog.Logger interface has some thirty methods, and a sink has one.
func New(logger *slog.Logger) hclog.Logger {
	root := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	root.RegisterSink(&sink{logger: logger, said: map[string]*saying{}})
	return root
}

type sink struct {
	logger *slog.Logger

	mu   sync.Mutex
	said map[string]*saying
}

// saying is a warning that raft may repeat several times per second, for example at each attempt of an election without
// a majority.
type saying struct {
	at       time.Time
	repeated int // how often it was repeated since then
}

const (
	repeatEvery = time.Minute
	sayingsMax  = 1_000
)

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	lvl := levelOf(level, msg, args)
	if !s.logger.Enabled(context.Background(), lvl) {
		return
	}
	if lvl == slog.LevelWarn {
		repeated, again := s.repeats(msg, args)
		if again {
			return
		}
		if repeated > 0 {
			args = append(args, "repeated", repeated)
		}
	}
	if name != "" {
		args = append([]any{"part", name}, args...)
	}
	s.logger.Log(context.Background(), lvl, msg, args...)
}

// repeats reports whether the same line was logged within a minute. Otherwise it returns how often the line was omitted
// since. Lines are the same if they only differ in numbers and durations.
func (s *sink) repeats(msg string, args []any) (leftOut int, again bool) {
	var key strings.Builder
	key.WriteString(msg)
	for _, arg := range args {
		switch arg.(type) {
		case int, int64, uint64, time.Duration, time.Time:
		default:
			fmt.Fprintf(&key, "\x00%v", arg)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.said[key.String()]
	if last != nil && time.Since(last.at) < repeatEvery {
		last.repeated++
		return 0, true
	}
	if last != nil {
		leftOut = last.repeated
	}
	if len(s.said) >= sayingsMax {
		clear(s.said)
	}
	s.said[key.String()] = &saying{at: time.Now()}
	return leftOut, false
}

// ordinary has raft's errors that belong to each stop of a node and each change of the leader. Raft logs most of them
// for each request. Package transport logs once that a node does not answer, and then every minute.
var ordinary = map[string]bool{
	"failed to decode incoming command":         true, // the other node has closed the connection
	"failed to flush response":                  true,
	"peer has newer term, stopping replication": true,
	"failed to heartbeat to":                    true,
	"failed to appendEntries to":                true,
	"failed to pipeline appendEntries":          true,
	"failed to start pipeline replication to":   true,
	"failed to make requestVote RPC":            true,
	"failed to contact":                         true,
}

// levelOf lowers all levels below warning by one, because raft's "info" is too detailed for operators.
func levelOf(level hclog.Level, msg string, args []any) slog.Level {
	switch {
	case ordinary[msg], slices.Contains(args, any(raft.ErrNothingNewToSnapshot)): // raft tries that snapshot again later
		return slog.LevelDebug
	case level >= hclog.Error:
		return slog.LevelError
	case level >= hclog.Warn:
		return slog.LevelWarn
	default:
		return slog.LevelDebug
	}
}
