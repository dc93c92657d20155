package explain

import (
	"github.com/quiescehq/quiesce/client/api"
)

// AwaitingUpgrade returns what is different while an upgrade is not finished. Add a sentence here when something in the background
// begins to depend on a new command or field.
func AwaitingUpgrade() []string {
	return []string{
		"After a change of the leader, an approval deletes only the examples of its question, and the repair asks again about the other keys.",
		"After a cascade during a change of the leader, the repair of a cache that does not own its prefix asks about the keys of the deleted rows.",
		"When a migration is rolled back, a cache whose keys may be absent does not get back those that it has invalidated meanwhile.",
		"A rollout does not fail for a release that answers with server errors.",
		"A rollout goes on to later services when instances were missing before it, and waits without a limit when tolerated failures have used up the budget.",
		"A crash loop is forgotten ten minutes after its deaths, even if no instance has lived since.",
		"A forced release ends the minimum time of a lock, but not the delay after a restore or a lost holder.",
	}
}

// Upgrade returns a cause if an upgrade is not finished.
func Upgrade(c api.Cluster) []api.Why {
	if c.WayBack != api.WayBackOpen {
		return nil
	}
	why := api.Why{
		Text: "An upgrade is not finished, so the nodes can still go back to the earlier version.",
		Next: "When you are sure that you will not go back: quiesce upgrade finish",
	}
	if n := len(c.OlderNodes); n > 0 {
		why.Next = "Upgrade " + joined(c.OlderNodes) + ", and then finish: quiesce upgrade finish"
	}
	for _, sentence := range c.AwaitingUpgrade {
		why.Children = append(why.Children, api.Why{Text: sentence})
	}
	return []api.Why{why}
}
