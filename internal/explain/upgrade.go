package explain

import (
	"github.com/quiescehq/quiesce/client/api"
)

// AwaitingUpgrade returns what is different while an upgrade is not finished. Add a sentence here when something in the background
// begins to depend on a new command or field.
func AwaitingUpgrade() []string {
	return []string{
		"Backups still have the values of rows that earlier versions have stored with the differences of reconciliations.",
		"If a cache gets another key, its former keys grow stale at once.",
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
