package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// BackupFaults returns a cause for each node whose automatic backups fail or are overdue.
func BackupFaults(nodes []api.Node) (causes []api.Why) {
	for _, n := range nodes {
		switch b := n.Backups; {
		case b == nil:
		case b.Failing:
			causes = append(causes, api.Why{
				Text: fmt.Sprintf("The backups of %s fail: %s %s", n.ID, sentence(b.Failure), lastGoodBackup(b)),
				Next: fmt.Sprintf("Check the directory backup.dir on %s, whose log has the details. It tries again within a minute.", n.ID),
			})
		case b.OverdueMs > 0:
			causes = append(causes, api.Why{
				Text:    fmt.Sprintf("A backup of %s is overdue. %s", n.ID, lastGoodBackup(b)),
				SinceMs: b.OverdueMs,
				Next:    fmt.Sprintf("Check that %s is ready, and that the disk of its backup.dir does not hang.", n.ID),
			})
		}
	}
	return causes
}

func lastGoodBackup(b *api.NodeBackups) string {
	if b.AgeMs == 0 {
		return "It knows of no backup yet."
	}
	return "Its last backup is " + roughly(b.AgeMs) + " old."
}

// LastBackups returns a sentence for each node that writes backups and that [BackupFaults] does not name.
func LastBackups(nodes []api.Node) (notes []api.Why) {
	for _, n := range nodes {
		b := n.Backups
		if b == nil || b.EveryMs == 0 || b.Failing || b.OverdueMs > 0 {
			continue
		}
		text := fmt.Sprintf("%s writes automatic backups. %s", n.ID, lastGoodBackup(b))
		if b.Failure != "" {
			text += fmt.Sprintf(" An attempt failed %s ago: %s", roughly(b.FailureAgeMs), sentence(b.Failure))
		}
		notes = append(notes, api.Why{Text: text})
	}
	return notes
}

// NoBackups returns a notice if every member reports that it writes no backups. That is not a fault, because backups may be
// taken from outside. A member that reports nothing may write some, so there is no notice then.
func NoBackups(nodes []api.Node) []api.Why {
	members := 0
	for _, n := range nodes {
		if n.Suffrage == "" {
			continue
		}
		if n.Backups == nil || n.Backups.EveryMs > 0 {
			return nil
		}
		members++
	}
	if members == 0 {
		return nil
	}
	return []api.Why{{
		Text: "No node writes automatic backups.",
		Next: "Set backup.dir in the configuration of a node, unless you take backups yourself: quiesce backup save FILE",
	}}
}
