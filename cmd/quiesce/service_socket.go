package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/quiescehq/quiesce/internal/agent"
)

// offerSocket creates the socket for the command, and returns the function that removes it. Most commands never use the
// socket, so a failure is an error only if --socket asked for it.
func (s *serving) offerSocket() (remove func(), err error) {
	if s.socketFlags.path != "" {
		s.socket, remove, err = s.openSocketAt(s.socketFlags.path)
		return remove, err
	}
	s.socket, remove, err = s.openPrivateSocket()
	if err != nil {
		s.cli.logger(s.verbose).Info("the command gets no "+envSocket+"; name a path with --socket", "error", err)
		return func() {}, nil
	}
	return remove, nil
}

// openPrivateSocket creates the socket in a new temporary directory.
func (s *serving) openPrivateSocket() (*agent.Server, func(), error) {
	dir, err := os.MkdirTemp("", "quiesce-")
	if err != nil {
		return nil, nil, err
	}
	server, closeSocket, err := s.openSocketAt(filepath.Join(dir, "socket"))
	if err != nil {
		_ = os.RemoveAll(dir)
		return nil, nil, err
	}
	remove := func() {
		closeSocket()
		_ = os.RemoveAll(dir)
	}
	return server, remove, nil
}

func (s *serving) openSocketAt(path string) (*agent.Server, func(), error) {
	flags := s.socketFlags
	flags.path = path
	return s.cli.openSocket(flags, "run "+s.service+"/"+s.name, s.ttl, s.cli.logger(s.verbose))
}

// awaitWatchers holds the drain until the command has closed its drain connections. With --drain-timeout, the phase is all
// the time that the command has, so half of it is kept for the signal.
func (s *serving) awaitWatchers(ctx context.Context) {
	if s.socket == nil {
		return
	}
	if s.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.timeout/2)
		defer cancel()
	}
	s.socket.Drain(ctx)
}
