package health

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/tempo"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Each method in this file returns one kind of reason why a cache is not in step, or nil. [Decide] has their order.

const (
	inStepWithin = 5 * time.Second // how far a cache that is in step may be behind its table
	lookedWithin = time.Minute     // how long a cache stays in step while its spot checks cannot look

	notOwned = "Quiesce removes such keys only if you confirm that no other program uses them, " +
		"and then approve their removal with `quiesce reconciliation approve ID`. If they are other data, name them with `quiesce cache add NAME --keep PATTERN`"
	neverCompared = "it has not been compared with its table since it was added or changed"
	spottedWrong  = "a spot check has found keys that differ from the table"
)

// missedChanges returns why changes may be missing that no event will bring.
func (f *Facts) missedChanges(repair Repair) *finding {
	m := f.Mapping
	need, _ := f.State.NeedOf(m.Name)

	switch {
	case m.IsBeingRemoved():
		return unknown(api.CacheRemoving, "it is being removed", "")
	case f.Claim.Stopped:
		return f.stopped()
	case f.Claim.Rival != "" && !f.Claim.RivalStopped:
		return unknown(api.CacheKeysClaimed, f.Claim.Rival+" also uses its keys, and will stop when it has noticed that", "")
	case m.Changed != "":
		return f.tableChanged()
	case f.LacksAccount != "":
		return unknown(api.CacheServersDiffer, f.LacksAccount, "quiesce why cluster")
	case f.Way.Fault != "":
		return unknown(api.CacheWayBroken, f.Way.Fault, f.Way.Next)
	case len(f.shards.unfit) > 0:
		return f.unfitShards()
	case need.Damage().HasAny(fsm.DamageStale):
		return f.needsRepair(need, repair)
	case f.deadLettersHideKeys():
		found := f.deadRows()
		found.onlyLater = true
		return found
	case doubt.LacksKeys(m) && !f.Room.IsFull():
		return repairing(api.CacheNeedsRepair, explain.Cause(fsm.CauseMemoryFreed.Cause()))
	case doubt.HasMissedChanges(m):
		found := unknown(api.CacheChangesMissed, explain.Cause(m.Miss.Cause), f.repairCommand())
		found.onlyLater = true
		return f.withReconciliation(found)
	case f.Way.Name == api.WayDirect:
		return cmp.Or(f.outOfMemory(), f.directEvents())
	case f.Way.Checked.IsZero() && f.Way.Doubt != "": // a check has failed, so waiting for one would not help
		return unknown(api.CacheTableUnchecked, f.Way.Doubt, "")
	case f.Way.Checked.IsZero():
		found := unknown(api.CacheTableUnchecked, "the current leader has not checked the table yet", "quiesce cache wait "+m.Name)
		found.brief = true
		return found
	}
	return nil
}

// directEvents returns why a cache of the way direct is never current.
func (f *Facts) directEvents() *finding {
	const why = "only applications report changes, so Quiesce cannot tell whether the cache has all of them; "
	source := f.Mapping.Source
	if f.Spec.Way != mapping.WayDirect {
		return unknown(api.CacheDirectEvents, why+"give source "+source+" an outbox", mapping.OutboxCommand(source))
	}

	// No command helps before the application has changed.
	advice := fmt.Sprintf("once your application reports them in its transactions, run `%s --way outbox`. If source %s has no outbox, first run `%s`",
		f.addCommand(), source, mapping.OutboxCommand(source))
	return unknown(api.CacheDirectEvents, why+advice, "")
}

// stopped returns why a cache leaves its keys to another one. It never advises to stop a cache that is at work.
func (f *Facts) stopped() *finding {
	claim := f.Claim
	if claim.Rival == "" {
		return unknown(api.CacheKeysClaimed, "it comes from the backup of another cluster, and writes nothing until it knows that the original cluster has stopped", "")
	}

	why := "it has stopped writing, because its keys belong to " + claim.Rival
	if claim.Restored {
		why = "it writes nothing, because it comes from a backup of " + claim.Rival + ", which may use the same keys"
	}

	takeOver := f.addCommand() + " --take-over"
	if claim.RivalSilent {
		why += ". That cluster shows no sign of life. Take the keys over only if it is gone for good, or has another Redis"
		return unknown(api.CacheKeysClaimed, why, takeOver)
	}
	why += "; give it another --key, or remove it. If it has got another Redis, or the other cache should stop, run " + text.Command(takeOver)
	return unknown(api.CacheKeysClaimed, why, "")
}

func (f *Facts) needsRepair(need fsm.Need, repair Repair) *finding {
	if f.State.Crowded(f.Mapping.Name) {
		full := behind(api.CacheOutboxFull, explain.Cause(need.Cause)+"; it will be reconciled when the outbox has room again", "quiesce outbox stats")
		if pause := f.paused(); pause != nil && pause.next != "" {
			full.next = pause.next
		}
		return full
	}
	if repair.Postponed != "" {
		return f.withReconciliation(unknown(api.CacheRepairPostponed, explain.Cause(need.Cause)+"; "+repair.Postponed, f.repairCommand()))
	}

	found := repairing(api.CacheNeedsRepair, explain.Cause(need.Cause))
	if repair.AwaitsReaders {
		found.why += fmt.Sprintf("; the repair begins %v after the transactions that were open then have ended", f.Spec.RepeatAfter())
	}

	p := f.Unfinished
	aboutToBeReplaced := p.State == fsm.ReconciliationAwaitingApproval && p.IsAutomatic() && p.ID != need.Reconciliation
	if aboutToBeReplaced {
		return found
	}
	return f.withReconciliation(found)
}

// deadCauses explains the usual classes of failure, as package outbox stores them with a dead letter.
var deadCauses = map[string]string{
	"wrong_type":   "a key already holds another Redis type",
	"unrenderable": "the cache cannot turn a row into a key and a value",
	"too_large":    "a row or its value is too large",
	"pk_invalid":   "an event has an invalid primary key",
}

// fileRemark returns what to add to advice that may conflict with the file that declares the cache, or "".
func (f *Facts) fileRemark() string {
	if f.Mapping.File == "" || f.Way.Renamed != "" { // the cluster remembers a renamed column
		return ""
	}
	return ". Also update your YAML file (name: " + f.Mapping.File + ") if it mentions what has changed"
}

// addCommand returns the command that declares the cache again as it is.
func (f *Facts) addCommand() string {
	command := "quiesce cache add " + f.Mapping.Name
	isReported := f.Way.Name == api.WayOutbox || f.Way.Name == api.WayDirect
	if isReported && f.Spec.Way != mapping.WayDirect { // the default would give it another way
		command += " --way outbox"
	}
	return command
}

// refitCommand returns the command that fits the mapping to its changed table.
func (f *Facts) refitCommand() string {
	command := f.addCommand()
	if f.Way.Renamed != "" {
		command += " --renamed " + text.Shell(f.Way.Renamed)
	}
	return command
}

func (f *Facts) deadLetters() string {
	classes := f.State.DeadBy(f.Mapping.Name)
	cause := fmt.Sprintf("%s (%s)", cmp.Or(deadCauses[classes[0].Class], "a delivery failed"), classes[0].Class)
	if len(classes) > 1 {
		cause += ", among other causes"
	}
	rows := text.Count(uint64(f.State.Dead(f.Mapping.Name)), "row")
	return fmt.Sprintf("%s could not be written to Redis, because %s; fix that before you replay the dead letters", rows, cause)
}

// tableChanged returns why the mapping no longer fits its table.
func (f *Facts) tableChanged() *finding {
	m := f.Mapping
	if column := f.Spec.MarkedAsUsurped(m.Columns); column != "" {
		return unknown(api.CacheTableChanged, explain.Cause(m.Changed)+f.fileRemark(), f.addCommand()+" --exclude "+text.Shell(column))
	}
	if fsm.TableChangeOf(m.Changed.Detail()).Remedy != fsm.RemedyRestore {
		return unknown(api.CacheTableChanged, explain.Cause(m.Changed)+f.fileRemark(), f.refitCommand())
	}

	// Only a person knows what has happened to the table, so no single command is right.
	why := fmt.Sprintf("the table %s is gone, or the source's account may not see it. The cache recovers when you restore the table or "+
		"the grant. If the table was renamed, run `%s --table NEW`; if it was dropped for good, run `quiesce cache rm %s`",
		strings.Join(f.Spec.Tables(), " or "), f.addCommand(), m.Name)
	return unknown(api.CacheTableChanged, why+f.fileRemark(), "")
}

// paused returns the pause that holds the cache's events back.
func (f *Facts) paused() (found *finding) {
	m := f.Mapping
	f.State.Pauses(func(p fsm.Pause) bool {
		switch {
		case p.Scope == fsm.PauseAll:
			found = f.pausedBy(p, api.OutboxScope{All: true})
		case p.Scope == fsm.PauseMapping && p.Name == m.Name:
			found = f.pausedBy(p, api.OutboxScope{Mapping: p.Name})
		case p.Scope == fsm.PauseTarget && p.Name == m.Target:
			found = f.pausedBy(p, api.OutboxScope{Target: p.Name})
		case p.Scope == fsm.PauseSource && m.Uses(p.Name):
			found = f.pausedBy(p, api.OutboxScope{Source: p.Name})
		}
		return found == nil || found.pause.Reason == "" // another pause must not hide a reason
	})
	return found
}

func (f *Facts) pausedBy(p fsm.Pause, scope api.OutboxScope) *finding {
	found := behind(api.CachePaused, "the outbox is paused", "quiesce outbox resume --all")
	if !scope.All {
		found.why = fmt.Sprintf("%s %s is paused", p.Scope, p.Name)
		if scope.Mapping != "" {
			found.why = "its deliveries are paused"
		}
		found.next = fmt.Sprintf("quiesce outbox resume --%s %s", p.Scope, text.Shell(p.Name))
	}
	found.pause = &api.OutboxPause{OutboxScope: scope, Reason: p.Reason, SinceMs: f.NowMs - p.At, Index: p.Index}

	// The reason may say that resuming does harm. The API adds its text for the callers who may read it.
	if p.Reason != "" {
		found.why += "; run " + text.Command(found.next) + " only when the operator's reason no longer applies"
		found.next = ""
	}
	return found
}

// spotted returns the difference that a spot check has found.
func (f *Facts) spotted() *finding {
	switch {
	case !f.Spots.Wrong:
		return nil
	case f.Spots.Repairing:
		return repairing(api.CacheKeysDiffer, spottedWrong+"; the leader is repairing them")
	case f.spottedOnlyForeign() && f.Spec.Mode == mapping.Invalidate: // a leader of an earlier release has logged it
		return nil
	case f.spottedOnlyForeign():
		why := "a spot check has found keys without a row under this cache's key template; " + notOwned
		return f.withReconciliation(different(api.CacheKeysDiffer, why, f.ownPrefixCommand()))
	}
	return f.withReconciliation(different(api.CacheKeysDiffer, spottedWrong, f.repairCommand()))
}

// spottedOnlyForeign reports whether all that the spot checks have found are keys without a row that may be another program's.
func (f *Facts) spottedOnlyForeign() bool {
	return f.Spots.Example != nil && doubt.MayBeForeign(f.Spots.Example.Class, f.Spec)
}

// surplus returns that values with a dropped column are being removed. No barrier waits for that.
func (f *Facts) surplus(repair Repair) *finding {
	need, needed := f.State.NeedOf(f.Mapping.Name)
	if !needed || need.Damage().HasAny(fsm.DamageStale) {
		return nil
	}
	return f.needsRepair(need, repair)
}

// late returns why the cache is too far behind its table.
func (f *Facts) late() *finding {
	if f.Now.Sub(f.progress.delivered) <= inStepWithin {
		return nil
	}

	// Each barrier waits for the next regular response of its servers, which says nothing against them.
	if waitsOn := f.progress.waitsOn; waitsOn != nil && (!waitsOn.routine || !waitsOn.brief) {
		return waitsOn
	}
	return behind(api.CacheCatchingUp, "it is catching up", "")
}

// notCurrent returns that no barrier has passed since wrong keys were repaired.
func (f *Facts) notCurrent() *finding {
	if !f.progress.current.IsZero() {
		return nil
	}
	return behind(api.CacheCatchingUp, "it is catching up", "")
}

// doubt returns why keys may be wrong although changes arrive.
func (f *Facts) doubt() *finding {
	if found := f.compared(); found != nil {
		return f.withReconciliation(found)
	}

	last := f.Mapping.Compared
	switch {
	case f.awaitsMemory():
		return f.outOfMemory()
	case f.OtherServers != "":
		return unknown(api.CacheServersDiffer, f.OtherServers, "quiesce why cluster")
	case f.Target.Unmarked != "":
		return unknown(api.CacheTargetUnverified, f.Target.Unmarked, f.Target.Next)
	case f.Source.Unverified != "":
		return unknown(api.CacheWayUnverified, f.Source.Unverified, f.Source.Next)
	case f.Way.Doubt != "":
		return unknown(api.CacheWayUnverified, f.Way.Doubt, f.Way.Next)
	case last != nil && last.NotComparable > 0 && f.Spec.Mode != mapping.Invalidate: // there it is a note
		return f.uncomparableRows(*last)
	case last == nil && f.comparesValues(): // its repair would remove the other keys
		return f.withReconciliation(unknown(api.CacheNeverCompared, neverCompared, "quiesce reconciliation run "+f.Mapping.Name+" --repair"))
	case last == nil && f.Spec.Mode != mapping.Invalidate: // which has no values to compare
		return f.withReconciliation(unknown(api.CacheNeverCompared, neverCompared, f.repairCommand()))
	}
	return nil
}

// uncomparableRows returns the finding for such rows. It lasts until the next comparison, so that is advised.
func (f *Facts) uncomparableRows(last fsm.Comparison) *finding {
	why := text.Count(last.NotComparable, "row") + " could not be compared with the cache"
	var pk []string
	if p, _ := f.State.Reconciliation(last.Reconciliation); len(p.NotComparable) > 0 {
		why += ": " + p.NotComparable[0].Reason
		pk, _ = mapping.DecodeKey(p.NotComparable[0].PK) // a clipped key names no row
	}
	if f.Mapping.Sharded() {
		return f.uncomparableInShards(why)
	}

	why += fmt.Sprintf(". First correct the rows that `quiesce reconciliation show %d` names", last.Reconciliation)
	return f.uncachedRow(why, pk)
}

// uncachedRow returns the finding for a row that can have no key or no value.
func (f *Facts) uncachedRow(why string, pk []string) *finding {
	found := unknown(api.CacheRowsNotComparable, why, f.repairCommand())
	found.row = f.describeRow(f.Spec.PrimaryKey, pk)
	return found
}

// compared returns what the present or the last reconciliation has left open.
func (f *Facts) compared() *finding {
	running := f.Unfinished
	var last fsm.Comparison
	if f.Mapping.Compared != nil {
		last = *f.Mapping.Compared
	}
	unrepaired := last.Different > 0 && !last.Repaired

	switch {
	case f.asksAboutOrphans():
		return different(api.CacheKeysDiffer, "a repair needs your decision", "")
	case running.Divergent() > running.Unchecked.Rows:
		wrong := text.Count(running.Divergent()-running.Unchecked.Rows, "wrong key")
		return different(api.CacheKeysDiffer, "a comparison with the table has found "+wrong+" so far", "")
	case running.Mode == fsm.ReconciliationInvalidate && running.Unchecked.Rows > 0:
		return unknown(api.CacheNeedsRepair, "its keys are being invalidated without a comparison", "")
	case last.OrphansLeft > 0 && !f.Spec.OwnsPrefix && f.Spec.Mode != mapping.Invalidate:
		why := fmt.Sprintf("Redis has %s without a row under this cache's key template; %s", text.Count(last.OrphansLeft, "key"), notOwned)
		return different(api.CacheKeysDiffer, why, f.ownPrefixCommand())
	case unrepaired, last.OrphansLeft > 0:
		wrong := text.Count(max(last.Different, last.OrphansLeft), "wrong key")
		return different(api.CacheKeysDiffer, "the last comparison found "+wrong+" that it did not repair", f.repairCommand())
	case last.OrphansUnseen:
		const why = "changes were missed, and keys of deleted rows may be left; to find them, allow the Redis account the commands scan and dbsize"
		return unknown(api.CacheOrphansUnseen, why, f.repairCommand())
	case f.AbandonedWrongKeys() && f.Abandoned.State == fsm.ReconciliationCancelled:
		why := fmt.Sprintf("reconciliation %d had found wrong keys when it was cancelled", f.Abandoned.ID)
		return different(api.CacheKeysDiffer, why, f.repairCommand())
	case f.AbandonedWrongKeys() && !f.Abandoned.IsWhole():
		why := fmt.Sprintf("reconciliation %d has found wrong keys in a part of the table, and has not repaired them", f.Abandoned.ID)
		return different(api.CacheKeysDiffer, why, f.repairCommand())
	case doubt.HasOrphansLeft(f.Mapping): // the reconciliation that found them was cancelled, or the mapping has changed since
		return different(api.CacheKeysDiffer, "Redis has keys of deleted rows", f.repairCommand())
	}

	return f.failedSince(cmp.Or(last.Reconciliation, f.Mapping.Revision)) // both come from the same counter
}

// failedSince returns the last failure of a reconciliation of the whole table that has a higher id than the given one.
func (f *Facts) failedSince(id uint64) (found *finding) {
	f.State.Reconciliations(id+1, func(p fsm.Reconciliation) bool {
		if p.Mapping == f.Mapping.Name && p.State == fsm.ReconciliationFailed && p.IsWhole() && !p.Recheck {
			why := fmt.Sprintf("reconciliation %d could not compare the table: %s", p.ID, secret.StoredError(p.Reason))
			found = unknown(api.CacheComparisonFailed, why, f.repairCommand())
		}
		return true
	})
	return found
}

// unsettled returns why a slow reader may store an old row that stays.
func (f *Facts) unsettled() *finding {
	switch {
	case f.Spec.RepeatAfter() == 0:
		return nil
	case f.waitedForHorizon() > tempo.Of(mapping.OverdueAfter):
		return unknown(api.CacheNotSettled, "a reader may still cache stale rows, because of "+f.horizonHeldBy(), "")
	case f.Horizon.Blind != "":
		why := fmt.Sprintf("the account may not see the transactions of %s, so second invalidations follow fixed delays, "+
			"and a reader in a longer transaction can cache a stale value; as an administrator of that server, grant it PROCESS", f.Horizon.Blind)
		return unknown(api.CacheTransactionsUnseen, why, f.Horizon.Grant)
	}
	return nil
}

// unmatched returns a finding unless Redis is known to have keys of each template.
func (f *Facts) unmatched() *finding {
	if f.Unmatched.Why == "" || !f.Spec.ReadersFill() {
		return nil
	}
	return unknown(api.CacheNoKeySeen, f.Unmatched.Why, f.Unmatched.Next)
}

// unspotted returns why the spot checks are no evidence.
func (f *Facts) unspotted() *finding {
	last := f.Mapping.Compared
	comparedLately := last != nil && f.since(last.FinishedAt) < lookedWithin

	switch {
	case f.Spots.Off != "":
		return nil
	case f.Spots.NotComparable != "" && f.Spec.Mode != mapping.Invalidate && f.Mapping.Sharded():
		return f.uncomparableInShards("a spot check has found a row that cannot be cached: " + f.Spots.NotComparable)
	case f.Spots.NotComparable != "" && f.Spec.Mode == mapping.WriteIfPresent:
		return f.uncachedRow("a spot check has found a row that cannot be compared: "+f.Spots.NotComparable, f.Spots.NotComparablePK)
	case f.Spots.NotComparable != "" && f.Spec.Mode != mapping.Invalidate:
		return f.uncachedRow("a spot check has found a row that cannot be cached: "+f.Spots.NotComparable, f.Spots.NotComparablePK)
	case comparedLately:
		return nil
	case f.Spots.Hindrance != "" && f.Now.Sub(f.Spots.Looked) > lookedWithin:
		return unknown(api.CacheNotSpotChecked, "spot checks cannot run, because "+f.Spots.Hindrance, "")
	case f.Spots.Looked.IsZero():
		return unknown(api.CacheNotSpotChecked, "the current leader has not made a spot check yet", "quiesce cache wait "+f.Mapping.Name)
	}
	return nil
}

// repairCommand returns the command that makes the cache right.
func (f *Facts) repairCommand() string { return "quiesce cache repair " + f.Mapping.Name }

// ownPrefixCommand returns the command that removes keys without a row from a cache that does not own its prefix yet.
func (f *Facts) ownPrefixCommand() string { return f.addCommand() + " --owns-prefix" }
