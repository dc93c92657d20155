package nodecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
)

const checkHelp = `usage: quiesce-node check [FILE] FLAGS

Tries a configuration before a start, a restart or a reload: its directories, addresses and key, the other nodes, and each
account of MySQL and Redis. It changes no data, and the node may be running. Give it the node's flags and variables.
The directories are tried with the permissions of the user who runs it. If the node is running, each failure of a server
that holds up a cache is shown as a warning.

The exit code is 0 if nothing has failed, 1 if something has, and 64 if the configuration itself is wrong.
`

// checkNode implements the command "check".
func checkNode(args []string, getenv func(string) string, stdout, stderr io.Writer) int {
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		args = append([]string{"--config"}, args...)
	}

	cfg, err := config.Load(args, getenv, io.Discard)
	if errors.Is(err, flag.ErrHelp) {
		fmt.Fprint(stdout, checkHelp)
		return 0
	}
	if err != nil && isUnconfigured(cfg, args, getenv) {
		fmt.Fprintln(stderr, "quiesce-node check: name the node's configuration with --config FILE, such as /etc/quiesce/node.yaml")
		return exitUsage
	}
	if err != nil {
		return complain(cfg, stderr, config.UsageError{Err: err})
	}

	counts := map[node.Verdict]int{}
	table := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	for _, f := range node.Check(context.Background(), cfg) {
		counts[f.Verdict]++
		fmt.Fprintf(table, "%s\t%s\t%s\n", f.Verdict, f.Setting, strings.ReplaceAll(f.Detail, "\n", "; "))
	}
	_ = table.Flush()

	fmt.Fprintf(stdout, "\nnode %s: %d ok, %d with a warning, %d failed\n", cfg.NodeID, counts[node.Passed], counts[node.Warned], counts[node.Failed])
	if counts[node.Failed] > 0 {
		return exitFailed
	}
	return 0
}
