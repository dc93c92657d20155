package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// heldAfter is how long a change waits for the horizon before the status names the reason. Each waits for a moment.
const heldAfter = 1500 * time.Millisecond

// classSpelling is the class of a key that spells its row in another way.
const classSpelling = "spelling"

// evidence returns the status of a cache that is in step: what has been checked, and when.
func (f *Facts) evidence() api.Cache {
	out := api.Cache{
		Name:         f.Mapping.Name,
		Way:          f.Way.Name,
		Shards:       f.Mapping.ShardCount,
		State:        api.CacheInStep,
		CurrentAgeMs: f.ageMs(f.progress.current),
		CheckedAgeMs: f.ageMs(f.Way.Checked),
		Compared:     f.lastComparison(),
		Unseen:       f.unseen(),
		TargetFull:   f.awaitsMemory(),
		Warning:      f.Warning,
		Note:         strings.Join(f.notes(), "; "),
	}

	if example := f.Spots.Example; example != nil {
		out.Example = &api.WrongKey{Key: f.shownKey(example.Key), Class: example.Class}
	} else if f.hasOtherSpelling() {
		out.Example = &api.WrongKey{Key: f.maskedKey(f.OtherSpelling.Key), Class: classSpelling}
	}
	if f.unkeyedNote() != "" {
		out.UncachedRow = f.describeRow(f.unkeyed.Columns, f.unkeyed.Values)
	}
	if f.Spots.Off == "" {
		out.SpotChecks = &api.SpotChecks{Rows: f.Spots.Hour.Rows, Different: f.Spots.Hour.Different,
			AllRowsEveryMs: uint64(f.Spots.Within.Milliseconds()), TableEveryMs: uint64(f.Spots.RowsWithin.Milliseconds()),
			AgeMs: f.ageMs(f.Spots.Looked)}
	}

	if f.Spec.RepeatAfter() > 0 {
		out.SettledAgeMs = f.ageMs(f.progress.settled)
		if f.waitedForHorizon() > heldAfter {
			out.HeldBy = f.horizonHeldBy()
		}
	}
	return out
}

// shownKey returns a key if it has only a harmless id, and otherwise its template, as the survey does. If the key begins like several
// templates, each of them can hide it.
func (f *Facts) shownKey(key string) string {
	if key == "" {
		return ""
	}

	isPrimary := len(f.Spec.KeyColumns) == 0 || slices.Equal(f.Spec.KeyColumns, f.Spec.PrimaryKey)
	var fitting []string
	mayShow := !f.Spec.HasStoredSecretKey(f.Mapping.Columns)
	for _, template := range f.Spec.Templates() {
		prefix, _, _ := strings.Cut(template, "{")
		if id, fits := strings.CutPrefix(key, prefix); fits {
			fitting = append(fitting, template)
			mayShow = mayShow && secret.MayShow(template, id, isPrimary)
		}
	}

	if len(fitting) == 0 { // the template spells its beginning in another way
		mayShow = mayShow && secret.MayShow(key, key, isPrimary)
	}
	if mayShow {
		return key
	}
	return cmp.Or(strings.Join(fitting, " or "), text.Hidden)
}

// ageMs returns nil for the zero time.
func (f *Facts) ageMs(moment time.Time) *uint64 {
	if moment.IsZero() {
		return nil
	}
	return new(uint64(max(0, f.Now.Sub(moment).Milliseconds())))
}

// since returns how long ago a cluster time was.
func (f *Facts) since(ms uint64) time.Duration { return time.Duration(f.NowMs-ms) * time.Millisecond }

// lastComparison returns the last reconciliation, in which keys that were removed without a comparison are no differences.
func (f *Facts) lastComparison() *api.Comparison {
	c := f.Mapping.Compared
	if c == nil {
		return nil
	}

	out := &api.Comparison{Reconciliation: c.Reconciliation, AgeMs: f.NowMs - c.FinishedAt, Rows: c.Rows, Repaired: c.Repaired,
		Orphans: c.Orphans, Different: c.Different - min(c.Different, c.Unchecked.Rows), UncheckedKeys: c.Unchecked.Keys,
		ValuesUnread: f.Spec.Mode == mapping.Invalidate && !f.comparesValues()}
	if c.Repaired && c.Different > 0 {
		out.Repaired = f.hasDeliveredRepairs()
	}
	if out.ValuesUnread && c.Unchecked.Rows == 0 { // an earlier release did not count them apart
		out.Different = c.OrphansLeft
	}
	return out
}

// unseen returns what is never compared.
func (f *Facts) unseen() string {
	bySpotChecks := cmp.Or(f.Spots.Off, f.Spots.Unseen)
	if f.Spec.Mode != mapping.Invalidate {
		return bySpotChecks
	}

	notes := f.uncompared()
	comparesAll := f.comparesValues() && len(notes) == 0 && f.Mapping.Compared != nil
	if bySpotChecks != "" {
		notes = append(notes, bySpotChecks)
	}

	if !comparesAll && f.oldKeys() == nil && f.mayHaveOldKeys() {
		notes = append(notes, "unverified keys from before the adoption may be stale until they expire, "+
			"their rows change, or you run "+text.Command(f.repairCommand()))
	}
	return strings.Join(notes, "; ")
}

// notes returns what a person should know about the cache, although it does not speak against the cache.
func (f *Facts) notes() (notes []string) {
	if note := f.memoryNote(); note != "" {
		notes = append(notes, note)
	}
	if f.Claim.RivalStopped && !f.Claim.Stopped {
		notes = append(notes, f.Claim.Rival+" wants the same keys, and has stopped writing them")
	}

	if note := explain.MissingColumns(f.Mapping); note != "" {
		notes = append(notes, note)
	}
	for _, former := range FormerKeys(f.State, f.Mapping.Name) {
		notes = append(notes, former.Note)
	}
	if note := f.keptNote(); note != "" {
		notes = append(notes, note)
	}

	if note := f.busyParentNote(); note != "" {
		notes = append(notes, note)
	}
	if f.TemplateNote != "" {
		notes = append(notes, f.TemplateNote)
	}
	if f.PrefixNote != "" {
		notes = append(notes, f.PrefixNote)
	}

	if f.Denied.Claims {
		notes = append(notes, "another cluster that writes the same keys goes unnoticed until the Redis account may use the keys qg:marker:*")
	}
	if f.Denied.ScriptExists && f.Spec.ReadersFill() {
		notes = append(notes, "each removal leaves a guard in Redis until the account may use the command script|exists")
	}
	if f.Denied.NoTouch && f.Room.Limited {
		notes = append(notes, "checks make keys look recently used until the Redis account may use the command client|no-touch")
	}

	if note := f.unkeyedNote(); note != "" {
		notes = append(notes, note)
	}
	return notes
}

// waitedForHorizon returns how long a change or a repair has been waiting for the horizon.
func (f *Facts) waitedForHorizon() (waited time.Duration) {
	if oldest, waits := f.State.OldestRepeat(f.Mapping.Name, f.Horizon.Now); waits {
		waited = f.since(oldest)
	}

	need, needed := f.State.NeedOf(f.Mapping.Name)
	if needed && need.Reconciliation == 0 && need.Since >= f.Horizon.Now {
		waited = max(waited, f.since(need.Since))
	}
	return waited
}

func (f *Facts) horizonHeldBy() string {
	return cmp.Or(f.Horizon.HeldBy, "the first look at the transactions of source "+f.Mapping.Source)
}

// busyParentNote names the columns of a parent whose changes cause most of the cache's work, or returns "".
func (f *Facts) busyParentNote() string {
	var names []string
	for _, column := range f.busyParent.Columns {
		names = append(names, f.busyParent.Table+"."+column)
	}
	if len(names) == 0 {
		return ""
	}

	advice := "take that out of the parent's columns"
	hasColumns := func(p mapping.Parent) bool { return p.Table == f.busyParent.Table && len(p.Columns) > 0 }
	if !slices.ContainsFunc(f.Spec.Parents, hasColumns) {
		advice = "list that under ignore_changes"
	}
	return "most of its work comes from changes of " + strings.Join(names, " and ") + ", which reach all children; unless the values need it, " + advice
}
