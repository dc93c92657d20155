package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Cluster says who leads, which nodes answer, and how many are needed.
func Cluster(c api.Cluster) api.Why {
	if c.Forming != nil && c.Leader == "" {
		return forming(c.Node, *c.Forming)
	}

	voters, answering := 0, 0
	var causes []api.Why
	var silent []string // voters
	for _, n := range c.Nodes {
		answers := n.Status == "alive" || n.Status == "leaving"
		if n.Suffrage == "voter" {
			voters++
			if answers {
				answering++
			} else {
				silent = append(silent, n.ID)
			}
		}

		asks := slices.ContainsFunc(c.Asking, func(x api.AskingNode) bool { return x.ID == n.ID })
		switch {
		case asks: // it runs with a new data folder, as a later cause says
		case n.Status == "failed":
			causes = append(causes, api.Why{Text: fmt.Sprintf("%s does not answer at %s.", n.ID, n.PeerAddr), Next: "Start it, or check its log and the network."})
		case n.Status == "left" && c.Leader == "":
			causes = append(causes, api.Why{Text: n.ID + " has left the cluster. Even if it runs, only a leader can give its vote back."})
		case n.Status == "left":
			causes = append(causes, api.Why{Text: n.ID + " has left the cluster.", Next: "Start it again, and it will rejoin by itself."})
		case n.Status == "leaving":
			causes = append(causes, api.Why{Text: n.ID + " is stopping."})
		case n.Suffrage == "nonvoter":
			causes = append(causes, api.Why{Text: n.ID + " is catching up, and does not vote yet."})
		}
	}

	for _, n := range c.Asking {
		causes = append(causes, api.Why{Text: fmt.Sprintf("%s at %s asks to be admitted.", n.ID, n.PeerAddr), Next: "quiesce node admit " + argument(n.ID)})
	}
	for _, warning := range slices.Concat(c.Warnings, c.Notices) {
		causes = append(causes, api.Why{Text: sentence(warning)})
	}
	causes = slices.Concat(causes, c.Blockers, c.Unwatched, OutdatedTokens(c.OutdatedTokens), Disks(c.Nodes), Upgrade(c))

	needed := voters/2 + 1
	count := quorum(answering, voters, needed, len(c.Nodes)-voters)
	switch {
	case c.Leader != "":
		return api.Why{Text: fmt.Sprintf("%s is the leader: %s.", c.Leader, count), Children: causes}
	case answering >= needed:
		return api.Why{Text: "No leader: " + count + ".", SinceMs: c.LeaderlessMs, Children: causes, Next: "An election takes about a second. If it takes longer, look at the logs of the nodes."}
	}
	return api.Why{Text: "No leader: " + count + ".", SinceMs: c.LeaderlessMs, Children: causes,
		Next: fmt.Sprintf("Bring back %s. If that is impossible, read: quiesce-node recover -h", someOf(needed-answering, silent))}
}

// someOf names the voters of which a number must come back.
func someOf(n int, voters []string) string {
	switch {
	case n > len(voters):
		return counted(n, "more voting node")
	case n == len(voters):
		return strings.Join(voters, " and ")
	case n == 1:
		return strings.Join(voters, " or ")
	}
	return fmt.Sprintf("%d of %s", n, strings.Join(voters, ", "))
}

// quorum says how many voters answer. It mentions the other nodes, because a node that was stopped has given up its vote.
func quorum(answering, voters, needed, others int) string {
	noun, rest := "node", ""
	if others > 0 {
		noun = "voting node"
		rest = fmt.Sprintf("; %s %s no vote at present", counted(others, "more node"), verb(others, "has", "have"))
	}
	answer := fmt.Sprintf("%d of %s %s", answering, counted(voters, noun), verb(answering, "answers", "answer"))
	return fmt.Sprintf("%s, and a quorum needs %d%s", answer, needed, rest)
}

func counted(n int, noun string) string { return fmt.Sprintf("%d %s", n, verb(n, noun, noun+"s")) }

func verb(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// sentence ends a text with one full stop.
func sentence(s string) string { return strings.TrimSuffix(s, ".") + "." }

// argument returns a name as the last argument of a suggested command.
func argument(name string) string {
	if strings.HasPrefix(name, "-") {
		return "-- " + text.Shell(name)
	}
	return text.Shell(name)
}
