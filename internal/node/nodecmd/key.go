package nodecmd

import (
	"fmt"
	"io"

	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/internal/node/config"
)

const keyUsage = `usage: quiesce-node key new                     print a new cluster key; keep it in a file that is the same on every node
       quiesce-node key pin FILE                print what clients compare: curl -k --pinnedpubkey sha256//PIN
       quiesce-node key ca FILE HOST...         print a certificate for clients that know no pins; it vouches for these hosts only
`

// keyCommand creates and shows cluster keys.
func keyCommand(args []string, stdout, stderr io.Writer) int {
	fail := func(err error) int { return complain(config.Config{}, stderr, config.UsageError{Err: err}) }
	if len(args) == 1 && args[0] == "new" {
		fmt.Fprintln(stdout, clusterkey.New())
		return 0
	}
	if len(args) < 2 || args[0] == "pin" && len(args) > 2 || args[0] == "ca" && len(args) < 3 || args[0] != "pin" && args[0] != "ca" {
		fmt.Fprint(stderr, keyUsage)
		return exitUsage
	}
	named := config.Config{HTTPHosts: args[2:]}
	ring, err := clusterkey.ReadRing(args[1], append(clusterkey.Hosts(), named.Hosts()...)...) // a node's certificate always has the loopback names, too
	if err != nil {
		return fail(err)
	}
	for _, k := range ring {
		if args[0] == "pin" {
			fmt.Fprintln(stdout, k.CurlPin())
			continue
		}
		pem, err := k.CA()
		if err != nil {
			return fail(err)
		}
		fmt.Fprintf(stdout, "%s", pem)
	}
	return 0
}
