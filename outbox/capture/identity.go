package capture

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// identity tells the tables of a mapping from others that had the same names. It is stored as fsm.Mapping.Captured.
type identity struct {
	server string
	table  string // when the mapping's own table was created
	others string // a digest of the same for the tables that it depends on; empty in the records of earlier versions
}

const othersWord = " with "

func (id identity) String() string {
	if id.others == "" {
		return id.server + " " + id.table
	}
	return id.server + " " + id.table + othersWord + id.others
}

func parseIdentity(text string) (id identity) {
	id.server, text, _ = strings.Cut(text, " ")
	id.table, id.others, _ = strings.Cut(text, othersWord)
	return id
}

func (s *session) identity(created map[mapping.TableName]string, m fsm.Mapping) identity {
	if m.Sharded() { // the state has the times of its tables
		return identity{server: s.head.Server, table: "shards"}
	}

	own := tableOf(m)
	at, exists := created[own]
	if !exists {
		at = "absent"
	}

	others := fnv.New64a()
	for _, table := range s.dependencies[m.Name].Tables {
		fmt.Fprintf(others, "%q %q", table, created[mapping.TableName{Database: own.Database, Table: table}])
	}
	return identity{server: s.head.Server, table: at, others: fmt.Sprintf("%x", others.Sum64())}
}

// setDependencies takes the tables on which the mappings depend from now on.
func (s *session) setDependencies(all map[string]binlog.Dependencies) {
	s.dependencies = all
	s.tables.Store(new(s.tablesOf(slices.Collect(maps.Keys(s.assignment.mappings)))))
}

func (s *session) tablesOf(mappings []string) (tables []mapping.TableName) {
	for _, name := range mappings {
		if s.assignment.mappings[name].Sharded() {
			continue
		}
		own := tableOf(s.assignment.mappings[name])
		tables = append(tables, own)
		for _, table := range s.dependencies[name].Tables {
			tables = append(tables, mapping.TableName{Database: own.Database, Table: table})
		}
	}

	slices.SortFunc(tables, func(a, b mapping.TableName) int { return cmp.Compare(a.String(), b.String()) })
	return slices.Compact(tables)
}

// tableOf returns the table of a mapping. Its specification is parsed only if the record's name for the table may have a database.
func tableOf(m fsm.Mapping) mapping.TableName {
	if !strings.Contains(m.Table, ".") {
		return mapping.TableName{Table: m.Table}
	}
	return mapping.SpecOf(m.Spec).TableName()
}

// checkTables notices tables that were replaced without a word in the log, as by a dump that sets sql_log_bin=0. After DDL in
// the log, the tables of a mapping were identified anew, and only later observations count for it.
func (s *session) checkTables(ctx context.Context, seen observation) error {
	needs := map[string]fsm.Harm{}
	otherForm := map[string]fsm.Harm{} // the identity is the same, but stored without the digest of the other tables
	for name, m := range s.assignment.mappings {
		if !seen.at.After(s.identified[name]) {
			continue
		}
		s.noteFault(seen.created, m)

		was, is := parseIdentity(m.Captured), s.identity(seen.created, m)
		switch {
		case was.server != is.server: // each server has created them at other times
			needs[name] = fsm.Harm{}
		case was.table != is.table:
			needs[name] = fsm.CauseDescribed.With("table " + m.Table + " was created anew, and the binary log does not show it").AsNeed()
		case was.others != "" && was.others != is.others:
			needs[name] = fsm.CauseDescribed.With(s.othersChanged(name)).AsNeed()
		case m.Captured != is.String():
			otherForm[name] = fsm.Harm{}
		}
	}

	if len(needs) == 0 && len(otherForm) == 0 {
		return nil
	}
	if len(needs) == 0 {
		return s.log(ctx, s.last, otherForm, slices.Collect(maps.Keys(otherForm)))
	}

	// The new identities share a command with the needs. If they were logged first, a crash could hide the replacement for good.
	if err := s.log(ctx, s.last, needs, slices.Collect(maps.Keys(needs))); err != nil {
		return err
	}

	// The stream has described the former tables, so a new session must describe them again.
	s.schema = binlog.Schema{}
	s.compareWithTables(ctx, slices.Collect(maps.Keys(needs)))
	return errRestartSession
}

// compareWithTables has the records of some mappings follow their tables. After a failover these are all mappings, and no change is
// delivered meanwhile, so their queries share round trips.
func (s *session) compareWithTables(ctx context.Context, mappings []string) {
	coalesce.ForEach(mappings, coalesce.BatchMax, func(name string) { s.task.Tables(ctx, name) })
}

func (s *session) othersChanged(mapping string) string {
	tables := s.dependencies[mapping].Tables
	if len(tables) == 0 {
		return "the foreign keys of its table, or how the server logs their cascades, have changed outside the binary log"
	}
	return "the tables on which it depends (" + strings.Join(tables, ", ") + ") were created anew or have changed outside the binary log"
}

// noteFault records whether a table prevents the capture of a mapping.
func (s *session) noteFault(created map[mapping.TableName]string, m fsm.Mapping) {
	var found tableFault
	if table := s.dependencies[m.Name].Unlogged; table != "" {
		found = tableFault{binlog.UnloggedParent(table), binlog.MendFilter}
	}
	for _, table := range s.tablesOf([]string{m.Name}) {
		if _, exists := created[table]; !exists {
			found = tableFault{"table " + table.String() + " is gone, or the binlog account may not see it", "quiesce mapping check " + m.Name}
		}
	}

	s.state.update(func() { s.state.tableFaults[m.Name] = found })
}

// verifiedWithin is how recently the tables must have been checked for DDL to explain a new time of creation.
const verifiedWithin = 5 * time.Second

// extendVerified makes a series of migrations count as one. No table can be checked before the series has ended, which takes a while
// if it alters hundreds of shards.
func (s *session) extendVerified(b binlog.Batch) {
	// If a table was replaced outside the log during the series, a later migration of it must not count as harmless.
	for _, seen := range s.waiting {
		if seen.number > s.compared && !b.Offset.Before(seen.head.Offset) {
			s.compared = seen.number
			if s.showsReplacement(seen, b.Doubted) {
				s.verifiedAt = time.Time{}
			}
		}
	}

	// An expired check is not revived, or a harmless migration could hide a restore from the time when nobody was watching.
	if time.Since(s.verifiedAt) <= verifiedWithin {
		s.verifiedAt = time.Now()
	}
}

// showsReplacement reports whether an observation that the stream has reached has a new table which no statement explains.
func (s *session) showsReplacement(seen observation, doubted []string) bool {
	for name, m := range s.assignment.mappings {
		_, isMigrated := s.unidentified[name]
		isExplained := isMigrated || slices.Contains(doubted, name) || !seen.at.After(s.identified[name])
		was, is := parseIdentity(m.Captured), s.identity(seen.created, m)
		if !isExplained && was.server == is.server && was.table != is.table {
			return true
		}
	}
	return slices.ContainsFunc(seen.shards, func(found listing) bool {
		return !slices.Contains(doubted, found.mapping) && len(s.differences(found)) > 0
	})
}

// needsOf returns the needs of a batch. A statement that changes no value causes none, but it gives its table a new time of
// creation, which would hide a restore that was not logged. So it counts as harmless only if the table was watched until then.
func (s *session) needsOf(b binlog.Batch) map[string]fsm.Harm {
	if len(b.Reshaped) == 0 {
		return b.Whole
	}

	needs := map[string]fsm.Harm{}
	maps.Copy(needs, b.Whole)
	for _, name := range b.Reshaped {
		harm := needs[name]
		if time.Since(s.verifiedAt) > verifiedWithin {
			why := "table " + s.assignment.mappings[name].Table + ", or one that it depends on, was altered while the reader of the binary log was behind"
			harm = withHiddenRestore(harm.Add(s.unidentified[name]), fsm.CauseDescribed.With(why))
		}
		needs[name] = harm
	}
	return needs
}

// withHiddenRestore adds the doubt that a table was restored outside the log. That is no reason to ask about keys without a row. But if
// there are many, no cascade may take them for its own. A TRUNCATE or a dropped partition is taken at its word.
func withHiddenRestore(known fsm.Harm, why fsm.Cause) fsm.Harm {
	if known.Damage.HasAny(fsm.DamageByStatement) {
		return known
	}

	isExplained := known.Damage.HasAny(fsm.DamageValues) && known.Damage.HasAny(fsm.DamageMissed)
	if isExplained { // the migration is the better cause to show
		why = known.Cause
	}
	return known.Add(why.Does(fsm.OfMigration | fsm.DamageUnproven))
}

// identifiable returns the mappings whose tables get their new identities with a batch, and adds them to its reshaped mappings. An
// identity waits until the stream has judged the table. Otherwise the next leader would not notice a change outside the log.
func (s *session) identifiable(b *binlog.Batch) []string {
	waiting := map[string]fsm.Harm{}
	for _, name := range slices.AppendSeq(slices.Clone(b.Reshaped), maps.Keys(s.unidentified)) {
		if s.rules[name] != nil {
			waiting[name] = b.Whole[name].Add(s.unidentified[name])
		}
	}

	if b.Unsettled {
		s.unidentified = waiting
		return nil
	}
	b.Reshaped = slices.Sorted(maps.Keys(waiting))
	return b.Reshaped
}
