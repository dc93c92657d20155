package capture

import (
	"github.com/quiescehq/quiesce/internal/binlog"
	"github.com/quiescehq/quiesce/internal/feature"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.Level == nil {
		parts.Level = leader.LevelOf(parts.Log)
	}
	return parts
}

// Release f84cec7 cannot read a position with an anchor, nor an identity with the digest of other tables: it would take
// either for a loss, and reconcile. So until an upgrade from it is finished, both are stored in their short forms, and only the
// reader's memory has the whole ones.

func (r *reader) storesWholeTexts() bool {
	return r.task.Level == nil || r.task.Level() >= feature.Level3
}

// storedPosition returns the text under which a position is stored.
func (r *reader) storedPosition(position string) string {
	if r.storesWholeTexts() {
		return position
	}
	return binlog.WithoutAnchor(position)
}

// storedIdentity returns the text under which an identity is stored.
func (r *reader) storedIdentity(id identity) string {
	if !r.storesWholeTexts() {
		id.others = ""
	}
	return id.String()
}

// approvesDeletions reports whether the keys of truncated rows may be deleted without a person. Earlier nodes would refuse the approval
// that a retention job still sends afterwards.
func (r *reader) approvesDeletions() bool {
	return r.task.Level == nil || r.level >= mapping.LevelRecovery
}
