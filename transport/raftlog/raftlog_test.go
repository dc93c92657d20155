package raftlog

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestNew_CarriesLevelsNamesAndPairs(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	logger := New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
	logger.Named("snapshot").Error("cannot write", "index", 7)
	logger.With("peer", "n2").Warn("slow")
	logger.Info("detail")
	for _, want := range []string{
		`level=ERROR msg="cannot write" part=snapshot index=7`, "level=WARN msg=slow peer=n2", "level=DEBUG msg=detail",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
}

func TestNew_SnapshotWithNothingNewIsNoError(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	logger := New(slog.New(slog.NewTextHandler(&out, nil)))

	logger.Error("failed to take snapshot", "error", raft.ErrNothingNewToSnapshot)
	if out.Len() > 0 {
		t.Errorf("got %q, want nothing at the default level", out.String())
	}

	logger.Error("failed to take snapshot", "error", syscall.ENOSPC)
	if !strings.Contains(out.String(), "level=ERROR") {
		t.Errorf("got %q for a full disk, want an error", out.String())
	}
}

func TestNew_RepeatedWarningsAreCountedAndErrorsNeverLeftOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		logger := New(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 150 { // seconds
			logger.Warn("Election timeout reached, restarting election")
			logger.Warn("rejecting", "candidate", "n1", "term", i)
			logger.Error("failed to heartbeat to", "peer", "n2")
			time.Sleep(time.Second)
		}
		logger.Warn("rejecting", "candidate", "n2", "term", 1)
		logger.Error("failed to get log", "index", 1)
		logger.Error("failed to get log", "index", 2)
		for text, times := range map[string]int{"Election timeout": 3, "candidate=n1": 3, "repeated=59": 4, "candidate=n2": 1, "failed to get log": 2, "heartbeat": 0} {
			if got := strings.Count(out.String(), text); got != times {
				t.Errorf("%q %d times, want %d", text, got, times)
			}
		}
	})
}
