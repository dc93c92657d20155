package explain

import (
	"github.com/quiescehq/quiesce/client/api"
)

// AwaitingUpgrade returns what is different while an upgrade is not finished. Add a sentence here when something in the background
// begins to depend on a new command or field.
func AwaitingUpgrade() []string {
	return []string{
		"A write-through cache that gains a column, or gains or loses its TTL, can ask before it deletes its earlier values of deleted rows.",
		"An adopted cache that gets parents is no longer compared with its table.",
		"The capture method direct is stored as outbox, so its barriers can pass if the source has an outbox.",
		"A cache that is adopted with values that Quiesce cannot read is in step at once, although its earlier keys may be stale.",
		"A TRUNCATE of the table quiesce_outbox causes no repair.",
		"A rollout succeeds for a service with declared replicas of which no instance runs.",
		"Beside a host that is down, a rollout can skip later services, and a fix after a failed rollout may reach no instance.",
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
