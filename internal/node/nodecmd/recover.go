package nodecmd

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/internal/node/config"
)

const recoverHelp = `usage: quiesce-node recover [-yes] FLAGS

Brings a cluster back after most of its nodes are lost for good, from what one node has. It takes the flags of that node, which must not run.

  1. Run it without -yes on every node whose data directory is left. Take the one with the highest term, and among those the highest entry.
  2. Stop all other nodes, and move their data directories away.
  3. Run it with -yes on the one that you took, and start that node. Then start the others: they join it with empty directories.
`

// recoverNode implements the command "recover". It shows what the data folder holds and, with -yes, makes a new cluster
// of it.
func recoverNode(args []string, getenv func(string) string, stdout, stderr io.Writer) int {
	yes := slices.ContainsFunc(args, isYes)
	cfg, err := config.Load(slices.DeleteFunc(slices.Clone(args), isYes), getenv, io.Discard)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, recoverHelp)
		return 0
	case err != nil:
		return complain(cfg, stderr, err)
	case cfg.Dev:
		return complain(cfg, stderr, config.UsageError{Err: errors.New("recover: a node started with -dev keeps nothing")})
	}
	if _, err := os.Stat(cfg.DataDir); err != nil {
		return complain(cfg, stderr, config.UsageError{Err: fmt.Errorf("recover: there is no data folder: %w", err)})
	}
	now := time.Now()
	remains, err := replica.Recover(replica.Config{NodeID: cfg.NodeID, DataDir: cfg.DataDir, LogStore: store.Kind(cfg.LogStore), PeerAddr: cfg.PeerAddr, Expect: cfg.Peers(),
		SegmentBytes: cfg.WALSegmentMiB << 20, OnFatal: func(err error) { os.Exit(complain(cfg, stderr, err)) }, Logger: slog.New(slog.DiscardHandler)}, uint64(now.UnixMilli()), !yes)
	if err != nil {
		return complain(cfg, stderr, err)
	}
	written := "at an unknown time"
	if !remains.Written.IsZero() {
		written = fmt.Sprintf("%s, %s ago", remains.Written.UTC().Format(time.DateTime+" UTC"), now.Sub(remains.Written).Round(time.Second))
	}
	fmt.Fprintf(stdout, "data folder  %s\nnode         %s of cluster %s (%s)\nlast entry   term %d, entry %d, written %s\nholds        sessions: %d, locks: %d, pending events: %d\n\n",
		cfg.DataDir, remains.NodeID, remains.ClusterID, strings.Join(remains.Members, ", "), remains.Term, remains.Index, written, remains.Sessions, remains.Locks, remains.Events)
	if !yes {
		fmt.Fprintf(stdout, "Nothing was changed. With -yes all of this is kept, and node %s becomes the only member of a new cluster.\n"+
			"Whatever the other nodes have acknowledged after this entry is lost. So compare all data folders that are left:\n"+
			"take the one with the highest term, and among those the highest entry. -h has the whole order.\n", remains.NodeID)
		return 0
	}
	fmt.Fprintf(stdout, "Node %s is the only member of a new cluster now. Start it, then the other nodes with empty data folders.\n", remains.NodeID)
	return 0
}

func isYes(arg string) bool { return arg == "-yes" || arg == "--yes" }
