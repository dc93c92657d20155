package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/transport"
)

// founderOf returns the function for replica.Config.Founder, or nil if the configuration has no record of the founding.
func founderOf(cfg config.Config) func(ctx context.Context, candidate string) (string, error) {
	founding := cfg.Founding
	if founding.ID == "" {
		return nil
	}

	return func(ctx context.Context, candidate string) (string, error) {
		settings, err := cfg.Sources[founding.Source].MySQL(founding.Source, func(c config.SourceConfig) string { return c.DSN })
		if err != nil {
			return "", err
		}
		account, err := mysql.OpenAccount(settings)
		if err != nil {
			return "", err
		}
		defer account.Close()

		if candidate != "" {
			if err := account.RecordFounder(ctx, founding.ID, candidate); err != nil {
				return "", err
			}
		}
		return account.Founder(ctx, founding.ID)
	}
}

// checkEmptyFolder finds out what a node without data would do, although its configuration says that the cluster exists.
func checkEmptyFolder(ctx context.Context, cfg config.Config) (string, error) {
	if anyPeerHasCluster(ctx, cfg) {
		return "", doubt{fmt.Errorf("%s has no data, and the cluster exists: mount the volume, or admit the node after its start", cfg.DataDir)}
	}

	if founder := founderOf(cfg); founder != nil {
		name, err := founder(ctx, "")
		if err != nil {
			return "", fmt.Errorf("the first start needs the table %s: %w", mysql.FoundingTable, err)
		}
		if name == "" {
			return cfg.DataDir + " has no data yet: the nodes will found their cluster", nil
		}
	}

	return "", errors.New(cfg.DataDir + " has no data, and no other node answers for the cluster, so this node would wait for ever. " +
		"Mount the volume, or start the other nodes. For a new cluster, start each node once with --existing=false")
}

func anyPeerHasCluster(ctx context.Context, cfg config.Config) bool {
	s, err := openSecurity(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return false // another trial reports it
	}
	return slices.ContainsFunc(cfg.Expect, func(p config.Peer) bool {
		return p.ID != cfg.NodeID && s.hasCluster(ctx, p.PeerAddr)
	})
}

func (s *security) hasCluster(ctx context.Context, addr string) bool {
	const answerWithin = time.Second
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()

	conn, err := s.dialer(false)(ctx, addr)
	if err != nil {
		return false
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(answerWithin))
	id, _ := transport.ClusterOf(conn) // it is empty after an error
	return id != ""
}
