package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/tempo"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file says what is known about the values of a cache that only removes keys, and what is not.

// comparesValues reports whether such a cache has values to compare. A migration may have dropped their columns.
func (f *Facts) comparesValues() bool { return len(f.Spec.Compare) > 0 && !f.Spots.NoValues }

// inactive returns that a migration has made a part of the cache unusable. The application may still read those keys.
func (f *Facts) inactive() *finding {
	if f.Mapping.Inactive == "" {
		return nil
	}
	if f.Mapping.IsRespelled() {
		return f.respelled()
	}

	why := explain.Inactive(f.Mapping) + ", because a column or table is gone or has an unusable type. Its other keys are still invalidated"
	if f.Way.Renamed != "" {
		return unknown(api.CacheTableChanged, why+". The column seems to have been renamed", f.refitCommand())
	}
	return unknown(api.CacheTableChanged, why+". Correct or remove that part in the cache's file and apply it, or change the table back", "quiesce export")
}

// spellingReportedFor is how long a key in another spelling counts, because the application will probably store such a key again.
const spellingReportedFor = time.Minute

// hasOtherSpelling reports whether such a key was found lately, and no repair has examined all keys since.
func (f *Facts) hasOtherSpelling() bool {
	found := f.OtherSpelling
	if found.Key == "" || f.since(min(found.FoundAt, f.NowMs)) > tempo.Of(spellingReportedFor) {
		return false
	}

	last := f.Mapping.Compared
	if last == nil || last.FinishedAt <= found.FoundAt {
		return true
	}
	p, _ := f.State.Reconciliation(last.Reconciliation)
	return p.Mode != fsm.ReconciliationInvalidate || !p.Orphans
}

// otherSpelling returns that the application stores keys which no change invalidates. Only a person can accept that, so it has no command.
func (f *Facts) otherSpelling() *finding {
	if !f.hasOtherSpelling() {
		return nil
	}

	why := "Redis has had keys that spell their rows in another case than MySQL does. No change invalidates such a key, so it is stale " +
		"until a scan meets it. Let your application build its keys in lower case. This state ends a minute after the last such key, " +
		"or with " + text.Command(f.repairCommand())
	if f.OtherSpelling.IsPermanent {
		why = "Redis has a key without an expiry that spells a row in another case than MySQL does. No change invalidates it, and " +
			"Quiesce does not delete it unasked. If it is a cached row, run " + text.Command(f.repairCommand()) + ", and approve its deletion. " +
			"If it is other data, name it with " + text.Command(f.addCommand()+" --keep PATTERN")
	}

	why += ". To accept the risk instead, run " + text.Command(f.addCommand()+" --accept-spellings")
	if f.Mapping.File != "" {
		why += ", and set accept_spellings: true in your YAML file"
	}

	found := unknown(api.CacheOtherSpelling, why, "")
	if f.Unfinished.Mode == fsm.ReconciliationInvalidate {
		return f.withReconciliation(found)
	}
	return found
}

// oldKeys returns that keys from before the adoption may be stale. Barriers pass, because they cover the changes since then.
func (f *Facts) oldKeys() *finding {
	until := f.Mapping.OldKeysUntil
	if f.NowMs >= until || !f.Spec.Opaque() {
		return nil
	}

	why := "keys from before the adoption may be stale, because Quiesce cannot compare their values"
	if until != fsm.TokenMax {
		const shownMaxMs = 100 * 365 * 24 * 3_600_000 // a Duration ends at 292 years
		left := time.Duration(min(until-f.NowMs, shownMaxMs)) * time.Millisecond
		why += fmt.Sprintf("; without a repair, the last of them expires within %v", (left + time.Second).Truncate(time.Second))
	}

	found := unknown(api.CacheOldKeys, why, f.repairCommand())
	if f.Unfinished.Mode == fsm.ReconciliationInvalidate {
		return f.withReconciliation(found)
	}
	return found
}

// relapsed returns that repairs have not helped.
func (f *Facts) relapsed() *finding {
	columns := f.Spots.Relapsed
	if len(columns) == 0 {
		return nil
	}

	why := "keys have come back with the same difference in " + text.List(columns) + " after their removal, so Quiesce no longer " +
		"removes them for it. If your application reads stale rows, fix that and run " + text.Command(f.repairCommand()) +
		". If it computes these values, stop comparing them"
	if f.Mapping.File != "" {
		why += ", and add them to exclude in the file " + f.Mapping.File
	}
	return unknown(api.CacheRowsNotComparable, why, f.addCommand()+" --exclude "+text.Shell(strings.Join(columns, ",")))
}

// uncompared returns the parts of the cache that its comparisons leave out.
func (f *Facts) uncompared() (notes []string) {
	if !f.comparesValues() {
		return nil
	}

	isCompared := func(template string) bool { return slices.Contains(f.Spec.Compare, template) }
	unread := slices.DeleteFunc(slices.Clone(f.Spec.Templates()), isCompared)
	for _, prefix := range f.Spec.Prefixes {
		unread = append(unread, prefix+"*")
	}
	if len(unread) > 0 {
		notes = append(notes, "the values of "+text.List(unread)+" are not compared with the table")
	}

	if names := f.uncomparedMembers(); len(names) > 0 {
		notes = append(notes, "the comparison leaves out "+text.List(names))
	}

	switch last := f.Mapping.Compared; {
	case len(f.Spots.Relapsed) > 0:
	case last != nil && last.NotComparable > 0:
		notes = append(notes, "the last comparison could not read the values of "+text.Count(last.NotComparable, "row"))
	case f.Spots.NotComparable != "":
		notes = append(notes, "a spot check could not compare a key: "+f.Spots.NotComparable)
	}
	return notes
}

// uncomparedMembers returns the members of the values that are not compared, and then the other such columns of the table.
func (f *Facts) uncomparedMembers() []string {
	var columns []mapping.Column
	_ = json.Unmarshal(f.Mapping.Columns, &columns) // without them, only the members are named

	names := slices.Clone(f.Spots.OtherMembers)
	for _, c := range columns {
		isListed := slices.ContainsFunc(f.Spec.Columns, func(listed mapping.ColumnSpec) bool { return listed.Name == c.Name })
		isCompared := isListed && !slices.Contains(f.Spec.IgnoreChanges, c.Name)
		isNamed := slices.ContainsFunc(names, func(member string) bool { return forms.NamesColumn(member, c.Name) })
		if !isCompared && !isNamed && c.KeyPart == 0 {
			names = append(names, c.Name)
		}
	}
	return names
}

// mayHaveOldKeys reports whether no repair has removed, or is about to remove, all keys that cannot be shown to be right.
func (f *Facts) mayHaveOldKeys() bool {
	need, needed := f.State.NeedOf(f.Mapping.Name)
	last := f.Mapping.Compared
	wereRemoved := last != nil && (!f.Spec.HasValues() || last.Unchecked.Keys > 0)
	removed := (needed && need.Damage().HasAny(fsm.DamageUnreadable)) || wereRemoved

	f.State.Reconciliations(f.Mapping.Revision, func(p fsm.Reconciliation) bool {
		removesAll := p.Mapping == f.Mapping.Name && p.Mode == fsm.ReconciliationInvalidate && p.IsWhole()
		removed = removed || (removesAll && p.State == fsm.ReconciliationDone)
		return !removed
	})
	return !removed
}
