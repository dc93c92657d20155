package catalog

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	causeOtherKeyColumns = "its table or its key columns have changed, so pending changes may be lost"
	causeOtherWay        = "it no longer follows the binary log, so the changes that had not been read are lost"
	causeUnreadOutbox    = "it has changed to the binary log while the outbox table could not be read"
)

// backlogOf returns what becomes of the unfinished work of a mapping if a planned mapping replaces it.
func (m Mappings) backlogOf(present fsm.Mapping, planned *mapping.Mapping) (b fsm.Backlog) {
	if present.Name == "" {
		return b
	}
	was, is := mapping.SpecOf(present.Spec), planned.Spec()
	former, err := m.compile(present)
	sameTable := err == nil && (sameTables(was, is) || was.Sharded || is.Sharded) // other shards have a repair of their own
	switch {
	case sameTable && planned.ReadsTuplesOf(former):
	case sameTable && was.Way == mapping.WayBinlog: // with another way, rows in the outbox table would keep their former names
		b.KeyParts = planned.KeyPartsIn(former)
		b.Of = present.Revision
		b.Unreadable = b.KeyParts == nil
	default:
		b.Unreadable = true
	}

	if parseOrigin(present.Origin).misses() { // the new revision has no origin, so no check would notice that the triggers are back
		b.Need = fsm.CauseWrongTriggers.Cause()
	} else if sameTable && present.Inactive != "" && followsMore(is, former.Spec()) {
		b.Need = fsm.CauseReactivated.Cause()
	} else if b.Unreadable {
		b.Need = causeOtherKeyColumns
	} else if was.Way == mapping.WayBinlog && is.Way != mapping.WayBinlog {
		b.Need = causeOtherWay
	} else if was.Way != mapping.WayBinlog && is.Way == mapping.WayBinlog && m.isRelayFailing(was.Source) {
		b.Need = causeUnreadOutbox // its barriers no longer wait for the rows that are stuck there
	}
	if was.Target == is.Target {
		m.log.View(func(s *fsm.State) { b.Miss = doubt.InheritedMiss(s, present) })
	}
	return b
}

func (m Mappings) isRelayFailing(source string) bool {
	return m.tables != nil && m.tables.Capture != nil && m.tables.Capture.IsRelayFailing(source)
}

// followsMore reports whether a specification has a template or a joined table that another one lacks.
func followsMore(is, was mapping.Spec) bool {
	isNew := func(template string) bool { return !slices.Contains(was.Templates(), template) }
	return slices.ContainsFunc(is.Templates(), isNew) || len(is.Lists()) > len(was.Lists())
}
