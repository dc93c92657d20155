package agent

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

// readsPerTTL is how often an observer asks for the leader if nothing changes, and it limits the time for an answer.
const readsPerTTL = 3

// observe answers the request "observe". The cluster's stream only says when to look, because its silence cannot tell an
// unchanged leader from a cluster that is out of reach.
func (s *Server) observe(c *connection, election string) error {
	ctx, cancel := context.WithCancel(c.ctx)
	var joined sync.WaitGroup
	defer joined.Wait()
	defer cancel()

	changed := make(chan struct{}, 1)
	joined.Go(func() { s.signalChanges(ctx, election, changed) })

	for said := ""; ; {
		line, err := s.leaderLine(ctx, election)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil && line != said {
			said, err = line, c.say(line)
		}
		if err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		case <-time.After(s.config.TTL / readsPerTTL):
		}
	}
}

// signalChanges says nothing while the cluster refuses the stream. The regular reads go on, and report a refusal of their own.
func (s *Server) signalChanges(ctx context.Context, election string, changed chan<- struct{}) {
	for range s.config.Client.Observe(ctx, election) {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// leaderLine returns an error only if the cluster refuses the question.
func (s *Server) leaderLine(ctx context.Context, election string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.TTL/readsPerTTL)
	defer cancel()
	leader, err := s.config.Client.Leader(ctx, election)
	switch {
	case clusterRefusal(err) != nil:
		return "", err
	case err != nil:
		return "unknown", nil
	case leader.Session == "":
		return "none", nil
	}
	return strings.TrimSuffix(fmt.Sprintf("leader %d %s", leader.Token, leader.Value), " "), nil
}
