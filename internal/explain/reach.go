package explain

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Reached says which nodes get an answer from a server, or from a node's HTTP port.
type Reached struct {
	What     string // such as "the source main"
	Node     string // whose port it is; empty for a server
	By, Not  []string
	ListedBy string // the command that tells more about a server

	ConfigFile string // of the first node that does not reach the server; empty if it is unknown
}

// Reach returns a cause for each thing that some node does not reach, and one sentence for all others.
func Reach(leader string, all []Reached) (causes []api.Why) {
	var fine []string
	finePorts := 0
	for _, r := range all {
		switch {
		case len(r.Not) > 0:
			causes = append(causes, missed(leader, r))
		case len(r.By) > 0 && r.Node != "":
			finePorts++
		case len(r.By) > 0:
			fine = append(fine, r.What)
		}
	}
	if len(causes) == 0 && finePorts > 0 {
		fine = append([]string{"each other's HTTP ports"}, fine...)
	}
	if len(fine) > 0 {
		causes = append(causes, api.Why{Text: "All nodes that answer can reach " + joined(fine) + "."})
	}
	return causes
}

func missed(leader string, r Reached) api.Why {
	why := api.Why{Text: fmt.Sprintf("%s cannot reach %s.", joined(r.Not), r.What)}
	if len(r.By) > 0 {
		why.Text = fmt.Sprintf("%s cannot reach %s, but %s can.", joined(r.Not), r.What, joined(r.By))
	}
	switch {
	case r.Node != "" && r.Node == leader:
		why.Text += " Requests that go through " + joined(r.Not) + " fail."
		why.Next = "Check the firewall, and http_addr in the configuration of " + r.Node + "."
	case r.Node != "":
		why.Next = "Check the firewall, and http_addr in the configuration of " + r.Node + "."
	case len(r.By) > 0:
		why.Next = "Check the network and the account on " + joined(r.Not) + ": quiesce-node check --config " + text.Shell(cmp.Or(r.ConfigFile, "FILE"))
	default:
		why.Next = "Check the server itself: " + r.ListedBy
	}
	return why
}

// OtherServer returns a sentence about nodes for which a name, such as "target cache", leads to another server than for the rest.
func OtherServer(nodes []string, server string) string {
	return fmt.Sprintf("the configuration of %s leads to another server for the %s than that of the other nodes", joined(nodes), server)
}

// ServerWarnings returns a sentence for the nodes that lack a server, and one for those that mean another one by its name.
func ServerWarnings(server string, lacking, others []string) (warnings []string) {
	if len(lacking) > 0 {
		warnings = append(warnings, fmt.Sprintf("The configuration of %s lacks the %s, so its caches stop if such a node leads. Add it, and reload.",
			joined(lacking), server))
	}
	if len(others) > 0 {
		warnings = append(warnings, sentence(OtherServer(others, server))+" Correct the address, and reload.")
	}
	return warnings
}

// LackingAccount returns a sentence about nodes that lack an optional account of a source, such as "outbox".
func LackingAccount(nodes []string, source, account string) string {
	return fmt.Sprintf("The configuration of %s lacks sources.%s.%s.dsn, which other nodes have. Give all nodes the same accounts, "+
		"and send SIGHUP to each node whose file has changed.", joined(nodes), source, account)
}

// joined returns "a", "a and b" or "a, b and c".
func joined(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// A disk is nearly full with less than a tenth free, within these bounds. A snapshot and the next file of the log need room.
const (
	diskFreeMin = 256 << 20
	diskFreeMax = 10 << 30
)

// Disks returns a cause for each node whose data folder is on a nearly full disk.
func Disks(nodes []api.Node) (causes []api.Why) {
	for _, n := range nodes {
		if n.DiskBytes == 0 || n.DiskFreeBytes >= min(max(n.DiskBytes/10, diskFreeMin), diskFreeMax) {
			continue
		}
		causes = append(causes, api.Why{
			Text: fmt.Sprintf("The disk of %s is nearly full: %d of %d MiB are free.", n.ID, n.DiskFreeBytes>>20, n.DiskBytes>>20),
			Next: "Free space in its data directory. A node stops when it cannot write its log.",
		})
	}
	return causes
}
