package relay

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// A row whose name belongs to no cache cannot be delivered, so the cache that the application meant misses a change. The caches that
// resemble the name get a gap, which deletes nothing and asks a person for a repair. If there is none, the name only causes a notice.
// The name of a removed cache is no mistake, because applications and triggers go on using it for a while.

// resemblance is how much an unknown name resembles a cache.
type resemblance int

const (
	unlike resemblance = iota
	likeMistypedName
	likeEmbeddedTable
	likeTable
	likeName // but for letter case and spaces
)

// unknownName is the last such name that has caused no gap.
type unknownName struct {
	name   string
	seenAt time.Time
}

// noteMisnamed notes what the rows with unknown names mean for the caches.
func (m *mover) noteMisnamed(ctx context.Context, out *sorted, rows []mysql.OutboxRow, known map[string]fsm.Mapping) {
	judged := map[string]bool{}
	for _, row := range rows {
		if _, isKnown := known[row.Mapping]; isKnown || judged[row.Mapping] {
			continue
		}
		judged[row.Mapping] = true

		var meant []string
		var likeness resemblance
		var isAnyReported, isRemoved bool
		m.task.Log.View(func(s *fsm.State) {
			meant, likeness, isAnyReported = probablyMeant(s, m.name, row.Mapping)
			isRemoved = wasRemoved(s, row.Mapping)
		})

		// An application may be deployed before the cache of a table is added, and card is then no slip for cart.
		if likeness == likeMistypedName && len(meant) > 0 && m.source.HasTable(ctx, row.Mapping) {
			meant = nil
		}

		if isRemoved || len(meant) == 0 {
			if len(meant) > 0 || (isAnyReported && !isRemoved) {
				m.state.noteUnknown(row.Mapping)
			}
			continue
		}

		// The rows of a large transaction span several readings, so a row's twin may have been relayed already, or be yet to come.
		mayHaveTwinElsewhere := (len(rows) == m.limit || m.isWithinBacklog) && likeness != likeEmbeddedTable
		for _, cache := range meant {
			for _, lone := range unreported(rows, row.Mapping, cache) {
				if mayHaveTwinElsewhere && m.reportTo(ctx, out, cache, likeness, lone) {
					m.state.noteUnknown(row.Mapping)
					continue
				}

				out.missed[cache] = text.Clip(fmt.Sprintf("outbox rows name the unknown cache %q and probably mean this one; they were moved to "+
					"quiesce_refused (such as id %d). Correct the name in the application, and then repair the cache. "+
					"DELETE FROM quiesce_refused removes them", row.Mapping, lone.ID), fsm.ErrorBytesMax)
				break
			}
		}
	}
}

// reportTo adds the events that a row would cause if it named a cache, and reports whether the cache then misses nothing, whether it
// was meant or not. An event deletes its keys even if they have no row, so it adds none if they may be other data.
func (m *mover) reportTo(ctx context.Context, out *sorted, cache string, likeness resemblance, row mysql.OutboxRow) bool {
	row.Mapping = cache
	records := m.mappings([]mysql.OutboxRow{row})
	spec := mapping.SpecOf(records[cache].Spec)
	mayBeOfAnotherTable := likeness < likeTable
	if len(spec.Keep) > 0 || (mayBeOfAnotherTable && !spec.OwnsPrefix) {
		return false
	}

	refs, err := m.rowsOf(ctx, records, row)
	out.add(refs)
	return err == nil
}

// probablyMeant returns the caches of a source that resemble a name most, and depend on the application's rows. isAnyReported reports
// whether the source has any cache that does.
func probablyMeant(s *fsm.State, source, name string) (meant []string, best resemblance, isAnyReported bool) {
	name = strings.ToLower(strings.TrimSpace(name))
	best = likeMistypedName

	s.Mappings("", func(record fsm.Mapping) bool {
		spec := mapping.SpecOf(record.Spec)
		isReported := record.Source == source && !record.IsBeingRemoved() && (spec.Way == mapping.WayOutbox || spec.Way == "")
		isAnyReported = isAnyReported || isReported

		likeness := resemblanceOf(name, record.Name, spec.Tables())
		if likeness > best && (isReported || likeness == likeName) {
			best = likeness
			meant = nil
		}
		if likeness == best && isReported {
			meant = append(meant, record.Name)
		}
		return true
	})
	return meant, best, isAnyReported
}

// resemblanceOf compares a name in lower case with a cache, whose own table is the first.
func resemblanceOf(name, cache string, tables []string) resemblance {
	withoutDatabase := name[strings.LastIndexByte(name, '.')+1:]
	isTable := func(table string) bool { return strings.EqualFold(table, withoutDatabase) }

	switch {
	case name == cache:
		return likeName
	case isTable(tables[0]):
		return likeTable
	case slices.ContainsFunc(tables, isTable):
		return likeEmbeddedTable
	case isOneSlipApart(name, cache):
		return likeMistypedName
	}
	return unlike
}

// isOneSlipApart reports whether two names differ by one letter, or by the order of two. A digit is no slip, as in orders2.
func isOneSlipApart(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}

	isSwapped := len(a) == 2 && b == a[1:]+a[:1]
	return (max(len(a), len(b)) == 1 || isSwapped) && !strings.ContainsAny(a+b, "0123456789")
}

// wasRemoved reports whether the audit log remembers a cache with a name that no cache has now.
func wasRemoved(s *fsm.State, name string) (removed bool) {
	s.AuditEntries(0, func(entry fsm.AuditEntry) bool {
		removed = entry.Subject == name && (entry.Action == "caches.remove" || entry.Action == "mappings.delete")
		return !removed
	})
	return removed
}

// unreported returns the rows with a name that have no twin, which reports the same keys to a cache. An application may report each change
// to two caches, of which one has not been added yet.
func unreported(rows []mysql.OutboxRow, name, cache string) (lone []mysql.OutboxRow) {
	for _, row := range rows {
		reportsSame := func(other mysql.OutboxRow) bool {
			return other.Mapping == cache && bytes.Equal(other.PK, row.PK) && bytes.Equal(other.OldKey, row.OldKey) && bytes.Equal(other.NewKey, row.NewKey)
		}
		if row.Mapping == name && !slices.ContainsFunc(rows, reportsSame) {
			lone = append(lone, row)
		}
	}
	return lone
}
