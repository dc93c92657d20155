package health

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// These tests play all sequences of up to three causes through the state machine, and judge the repair that the leader then begins.

// loss says whether a cause can have deleted rows, and whether the log proves that. The tests judge approvals by it, and not by the product's own damage.
type loss int

const (
	noRows       loss = iota
	provenRows        // ordinary writes
	unprovenRows      // a person must decide, unless the database was dropped too
	otherData         // a person must decide in any case
	allRows           // the database was dropped
)

// kindOfCause is one command as its writer in the product sends it.
type kindOfCause struct {
	name    string
	covers  string       // the names in package fsm that it stands for
	only    mapping.Mode // empty if it happens to caches of either mode
	loss    loss
	command func(s *fsm.State, m fsm.Mapping) fsm.Command
}

const spottedOrphans = "spot check with keys without a row"

var kindsOfNeed = []kindOfCause{
	{"backfill", "CauseFill", "", noRows, filled(fsm.FillOptions{RowsOnly: true})},
	{"backfill with a scan", "", "", unprovenRows, filled(fsm.FillOptions{})},
	{"migration", "OfMigration", "", noRows, captured(fsm.OfMigration, "")},
	{"cascade", "OfDeletions CauseShardSpelling CauseFanOutsRevised CauseFanOutsFull CauseRepeatsFull", "", provenRows,
		captured(fsm.OfDeletions, "[[\"u\"],[\"7\"]]\n")},
	{"TRUNCATE", "OfTruncation", "", provenRows, captured(fsm.OfTruncation, "")},
	{"migration that may hide a restore", "", "", unprovenRows, captured(fsm.OfMigration|fsm.DamageUnproven, "")},
	{"swap", "OfUnknownChanges CauseDescribed CauseOrphansLeft CauseTableChanged CauseWrongTriggers CauseOutboxBack CauseShardFits " +
		"CauseReactivated CauseOtherShards CauseRestored", "", unprovenRows, captured(fsm.OfUnknownChanges, "")},
	{"dropped database", "OfDroppedDatabase", "", allRows, captured(fsm.OfDroppedDatabase, "")},
	{"overflow", "", "", provenRows, sent(observe.Overflow("t", "more changes waited"))},
	{"failover of MySQL", "OfOtherServer", "", otherData, replaced(fsm.ServerSource, "main")},
	{"failover of Redis", "", "", unprovenRows, replaced(fsm.ServerTarget, "cache")},
	{"new shard", "OfNewShard", "", noRows, func(s *fsm.State, m fsm.Mapping) fsm.Command {
		return shardChanged(m, fmt.Sprint("t_", len(s.Shards("t"))), fsm.OfUnknownChanges)
	}},
	{"truncated shard", "", "", provenRows, func(_ *fsm.State, m fsm.Mapping) fsm.Command { return shardChanged(m, "t_0", fsm.OfDeletions) }},

	{"flush", "CauseFlushed", mapping.WriteThrough, noRows, needed(fsm.CauseFlushed)},
	{"freed memory", "CauseMemoryFreed", mapping.WriteThrough, noRows, needed(fsm.CauseMemoryFreed)},
	{"abandoned removal", "CauseRemovalAbandoned", mapping.WriteThrough, noRows, needed(fsm.CauseRemovalAbandoned)},
	{"refill", "OfUpdates", mapping.WriteThrough, provenRows, sent(observe.RefillNeeded("t", mapping.Spec{Mode: mapping.WriteThrough}, "it waited"))},
	{"spot check", "CauseSpotted", mapping.WriteThrough, unprovenRows, needed(fsm.CauseSpotted)},
	{spottedOrphans, "", mapping.WriteThrough, otherData,
		sent(observe.Harmed("t", fsm.CauseSpotted.Cause().Does(fsm.CauseSpotted.Cause().AsNeed().Damage|fsm.DamageOlderKeys)))},

	{"spot check", "OfWrongValues", mapping.Invalidate, noRows, sent(observe.Harmed("t", fsm.CauseSpotted.Cause().Does(fsm.OfWrongValues)))},
	{"dropped column", "OfDroppedColumn", mapping.Invalidate, noRows, captured(fsm.OfDroppedColumn, "")},
}

var kindsOfGap = []kindOfCause{
	{name: "gap", covers: "CauseDiscarded CauseInherited CauseOtherType", command: sent(observe.Gap("t", fsm.CauseDiscarded.Cause()))},
	{name: "gap with deletions", command: sent(observe.GapWithDeletions("t", "rows were lost"))},
	{name: "full Redis", covers: "CauseOutOfMemory", command: sent(observe.Gap("t", fsm.CauseOutOfMemory.Cause()))},
	{name: "orphans left", command: sent(doubt.OrphansLeft("t"))},
	{name: "missing outbox table", covers: "CauseOutboxMissing", command: sent(observe.Gap("t", fsm.CauseOutboxMissing.Cause()))},
}

func sent(c fsm.Command) func(*fsm.State, fsm.Mapping) fsm.Command {
	return func(*fsm.State, fsm.Mapping) fsm.Command { return c }
}

func needed(code fsm.CauseCode) func(*fsm.State, fsm.Mapping) fsm.Command {
	return sent(observe.RepairNeeded("t", code.Cause()))
}

func replaced(kind fsm.ServerKind, name string) func(*fsm.State, fsm.Mapping) fsm.Command {
	return func(s *fsm.State, _ fsm.Mapping) fsm.Command {
		known, _ := s.Server(kind, name)
		return fsm.ObserveServer{Kind: kind, Name: name, Before: known.Identity, Identity: known.Identity + "x", Cause: "another server"}
	}
}

func filled(options fsm.FillOptions) func(*fsm.State, fsm.Mapping) fsm.Command {
	return func(_ *fsm.State, m fsm.Mapping) fsm.Command {
		return fsm.PutCache{Fill: true, Options: options, Mapping: fsm.PutMapping{Name: m.Name, Source: m.Source, Target: m.Target, Spec: m.Spec}}
	}
}

func captured(damage fsm.Damage, deletedParents string) func(*fsm.State, fsm.Mapping) fsm.Command {
	return func(s *fsm.State, m fsm.Mapping) fsm.Command {
		at := s.LogPosition("main")
		table := fsm.CapturedTable{Mapping: m.Name, Revision: m.Revision, Need: "a statement", Damage: damage, DeletedParents: deletedParents}
		return fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", From: at, To: at + "x"}, Tables: []fsm.CapturedTable{table}}
	}
}

func shardChanged(m fsm.Mapping, table string, damage fsm.Damage) fsm.Command {
	change := fsm.ShardChange{Shard: fsm.Shard{Source: "main", Table: table, Shape: "a"}, Need: "a statement", Damage: damage}
	return fsm.ObserveShards{Mapping: m.Name, Revision: m.Revision, Changes: []fsm.ShardChange{change}}
}

// bench is a state with one cache, which has a shard.
type bench struct {
	*testing.T
	state *fsm.State
	spec  mapping.Spec
}

func newBench(t *testing.T, mode mapping.Mode) bench {
	b := bench{T: t, state: fsm.New(), spec: mapping.Spec{Mode: mode, OwnsPrefix: true}}
	b.do(fsm.TermStart{Node: "n1"})
	b.do(fsm.JoinCauses{})
	b.do(fsm.PutCache{Mapping: fsm.PutMapping{Name: "t", Source: "main", Sources: []string{"main"}, Target: "cache", Spec: []byte("{}")}})
	b.do(fsm.ObserveShards{Mapping: "t", Revision: b.record().Revision, Changes: []fsm.ShardChange{{Shard: fsm.Shard{Source: "main", Table: "t_0", Shape: "a"}}}})
	return b
}

func (b bench) do(c fsm.Command) fsm.Result {
	results, _ := b.state.Apply(1, fsm.Entry{Now: b.state.Now() + 1, Ops: []fsm.Op{{Command: c}}})
	if results[0].Refused() {
		b.Fatalf("%T was refused: %s", c, results[0].Detail)
	}
	return results[0]
}

func (b bench) record() fsm.Mapping {
	m, _ := b.state.Mapping("t")
	return m
}

func (b bench) facts() *Facts { return newView(b.state, b.state.Now()).factsOf(b.record(), b.spec) }

func (b bench) beginRepair() fsm.Reconciliation {
	need, _ := b.state.NeedOf("t")
	begun := b.do(fsm.StartReconciliation{Mapping: "t", Need: true, ReconciliationOptions: b.facts().optionsFor(need)})
	p, _ := b.state.Reconciliation(begun.Reconciliation.ID)
	return p
}

// repairPlan lists the duties of the repair that the leader begins after some causes, and the deletions that it approves.
type repairPlan struct {
	duties []string

	// The leader deletes its own values of rows that are gone: all of them, or if they are few.
	approvesAll, approvesFew bool
}

// planAfter lets each cause arrive before a repair has begun, or while that of the earlier ones runs.
func planAfter(t *testing.T, mode mapping.Mode, duringRepair bool, causes ...kindOfCause) repairPlan {
	b := newBench(t, mode)
	for i, c := range causes {
		var running fsm.Reconciliation
		if duringRepair && i > 0 {
			running = b.beginRepair()
		}
		b.do(c.command(b.state, b.record()))
		if running.ID == 0 {
			continue
		}

		// The end of that repair must not settle the later cause.
		b.do(fsm.FinishReconciliation{ID: running.ID})
		if _, isNeeded := b.state.NeedOf("t"); !isNeeded {
			t.Fatalf("%s: a repair has settled a cause that came after its start", namesOf(causes))
		}
	}

	p := b.beginRepair()
	need, _ := b.state.NeedOf("t")
	mayBegin, _ := b.facts().readersAreGone(need)
	duties := map[string]bool{
		"scans Redis":               p.Orphans,
		"reads the whole table":     p.Shards == "",
		"reads shard t_0":           p.Shards == "" || slices.Contains(p.ShardIDs(), "main:t_0"),
		"holds up barriers":         b.facts().missedChanges(Repair{}).reason != api.CacheTableUnchecked,
		"waits for slow readers":    !mayBegin,
		"knows the deleted parents": need.DeletedParents != "",
		"fills absent keys":         p.Fill,
		"takes left keys for wrong": mode == mapping.WriteThrough && doubt.FollowsMissedChanges(p, b.record()),
		"removes unreadable values": p.Mode == fsm.ReconciliationInvalidate,
		"doubts keys without a row": mode == mapping.Invalidate && doubt.OccasionOf(b.state, p) == orphan.MissedChanges,
		"removes other spellings":   mode == mapping.Invalidate && need.Damage().HasAny(fsm.DamageValues),
		"waits for changes to flow": need.Fill != 0,
	}

	plan := repairPlan{approvesAll: p.Damage().IsRoutine(), approvesFew: doubt.MissedFewDeletions(p, b.record())}
	for duty, applies := range duties {
		if applies {
			plan.duties = append(plan.duties, duty)
		}
	}
	slices.Sort(plan.duties)
	return plan
}

func namesOf(causes []kindOfCause) string {
	var names []string
	for _, c := range causes {
		names = append(names, c.name)
	}
	return strings.Join(names, ", then ")
}

// sequencesOf returns all pairs and triples, also those in which a cause comes again.
func sequencesOf(kinds []kindOfCause) (all [][]kindOfCause) {
	for _, a := range kinds {
		for _, b := range kinds {
			all = append(all, []kindOfCause{a, b})
			for _, c := range kinds {
				all = append(all, []kindOfCause{a, b, c})
			}
		}
	}
	return all
}

// mayApproveAll is G12 for some causes.
func mayApproveAll(causes []kindOfCause) bool {
	has := func(l loss) bool { return slices.ContainsFunc(causes, func(c kindOfCause) bool { return c.loss == l }) }
	return !has(otherData) && (has(allRows) || (has(provenRows) && !has(unprovenRows)))
}

func TestCauses_TogetherHaveTheDutiesOfEachAndNoOthers(t *testing.T) {
	t.Parallel()
	for _, mode := range []mapping.Mode{mapping.WriteThrough, mapping.Invalidate} {
		kinds := slices.DeleteFunc(slices.Clone(kindsOfNeed), func(c kindOfCause) bool { return c.only != "" && c.only != mode })
		alone := map[string]repairPlan{}
		for _, c := range kinds {
			alone[c.name] = planAfter(t, mode, false, c)
			if got, want := alone[c.name].approvesAll, mayApproveAll([]kindOfCause{c}); got != want {
				t.Errorf("%s alone: the leader approves all deletions: %t, want %t", c.name, got, want)
			}
		}

		// The wanted plan does not depend on the order of the causes, so neither does the real one.
		for _, causes := range sequencesOf(kinds) {
			want := repairPlan{approvesAll: mayApproveAll(causes)}
			isSpotted, hasMissed := false, false
			for _, c := range causes {
				want.duties = append(want.duties, alone[c.name].duties...)
				isSpotted = isSpotted || c.name == spottedOrphans
				hasMissed = hasMissed || alone[c.name].approvesFew || c.name == "truncated shard"
			}
			slices.Sort(want.duties)
			want.duties = slices.Compact(want.duties)
			want.approvesFew = hasMissed && !isSpotted && slices.Contains(want.duties, "reads the whole table")

			for _, duringRepair := range []bool{false, true} {
				got := planAfter(t, mode, duringRepair, causes...)
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("%s, %s (during a repair: %t):\n got %+v\nwant %+v", mode, namesOf(causes), duringRepair, got, want)
				}
			}
		}
	}
}

// gapDuties returns what the gaps of a cache make the leader do and say.
func gapDuties(m fsm.Mapping) (duties [5]bool) {
	return [...]bool{doubt.HasMissedChanges(m), doubt.LacksKeys(m), doubt.HasOrphansLeft(m),
		m.Miss.Damage().HasAny(fsm.DamageOrphans), m.Miss.Damage().HasAny(fsm.DamageOutbox)}
}

func gapDutiesOfEach(t *testing.T, gaps []kindOfCause) (all [5]bool) {
	for _, gap := range gaps {
		b := newBench(t, mapping.WriteThrough)
		b.do(gap.command(b.state, b.record()))
		for i, applies := range gapDuties(b.record()) {
			all[i] = all[i] || applies
		}
	}
	return all
}

func TestGaps_AddUpAndARepairEndsOnlyThoseFromBeforeItsStart(t *testing.T) {
	t.Parallel()
	for _, gaps := range sequencesOf(kindsOfGap) {
		for before := range len(gaps) + 1 {
			b := newBench(t, mapping.WriteThrough)
			play := func(some []kindOfCause) {
				for _, gap := range some {
					b.do(gap.command(b.state, b.record()))
				}
			}

			play(gaps[:before])
			repair := b.do(fsm.StartReconciliation{Mapping: "t", ReconciliationOptions: Options(b.spec)})
			play(gaps[before:])
			if got, want := gapDuties(b.record()), gapDutiesOfEach(t, gaps); got != want {
				t.Fatalf("%s: got the duties %v, want %v", namesOf(gaps), got, want)
			}

			b.do(fsm.FinishReconciliation{ID: repair.Reconciliation.ID, Keep: true})
			if got, want := gapDuties(b.record()), gapDutiesOfEach(t, gaps[before:]); got != want {
				t.Fatalf("%s, with a repair that began after %d of them: got the duties %v, want %v", namesOf(gaps), before, got, want)
			}
		}
	}
}

// A cache that begins to own a prefix may find keys without a row there, which may be another program's.
func TestCauses_NoneApprovesKeysThatAreOlderThanTheCache(t *testing.T) {
	t.Parallel()
	successions := map[string]*fsm.Succession{"a new cache": nil, "--owns-prefix": {Shared: true}, "another key": {Leaves: true}}
	for change, succession := range successions {
		for _, c := range kindsOfNeed {
			b := newBench(t, mapping.WriteThrough)
			if succession == nil {
				b.do(fsm.DeleteMapping{Name: "t"})
			}
			b.do(fsm.PutCache{Fill: true, Mapping: fsm.PutMapping{Name: "t", Source: "main", Sources: []string{"main"}, Target: "cache",
				Spec: []byte("{ }"), Succession: succession}})
			b.do(c.command(b.state, b.record()))

			if p := b.beginRepair(); p.Damage().IsRoutine() || doubt.MissedFewDeletions(p, b.record()) {
				t.Errorf("after %s and %s, the leader approves the deletion of older keys", change, c.name)
			}
		}
	}
}

func TestCauses_EachKindIsListedHere(t *testing.T) {
	t.Parallel()
	var source []byte
	for _, file := range []string{"cachesync_cause.go", "cachesync_damage.go"} {
		text, err := os.ReadFile("../../../fsm/" + file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}

	coveredBy := map[string]kindOfCause{}
	for _, c := range slices.Concat(kindsOfNeed, kindsOfGap) {
		for name := range strings.FieldsSeq(c.covers) {
			coveredBy[name] = c
		}
	}

	declared := regexp.MustCompile(`(?m)^(?:const |\t)(?:(Of\w+) =|(Cause\w+) +CauseCode = "(\w+)")`).FindAllStringSubmatch(string(source), -1)
	if len(declared) != len(coveredBy) {
		t.Errorf("package fsm declares %d kinds of cause, and this file lists %d", len(declared), len(coveredBy))
	}
	for _, match := range declared {
		name, code := match[1]+match[2], fsm.CauseCode(match[3])
		kind, isListed := coveredBy[name]
		if !isListed {
			t.Errorf("add %s to kindsOfNeed or kindsOfGap, so that it is played beside every other cause", name)
			continue
		}
		if code != "" && code != fsm.CauseFill {
			expectAlike(t, code.With(""), kind)
		}
	}
}

// expectAlike checks that a cause with a code does what the listed kind does that stands for it.
func expectAlike(t *testing.T, cause fsm.Cause, listed kindOfCause) {
	if cause == "" {
		cause = "a sentence"
	}
	if slices.ContainsFunc(kindsOfGap, func(gap kindOfCause) bool { return gap.name == listed.name }) {
		own := kindOfCause{command: sent(observe.Gap("t", cause))}
		if got, want := gapDutiesOfEach(t, []kindOfCause{own}), gapDutiesOfEach(t, []kindOfCause{listed}); got != want {
			t.Errorf("%s has the duties %v, want those of %s: %v", cause.Code(), got, listed.name, want)
		}
		return
	}

	got := planAfter(t, mapping.WriteThrough, false, kindOfCause{command: sent(observe.RepairNeeded("t", cause))})
	want := planAfter(t, mapping.WriteThrough, false, listed)
	want.duties = slices.DeleteFunc(want.duties, func(duty string) bool { return duty == "knows the deleted parents" })
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s has the plan %+v, want that of %s: %+v", cause.Code(), got, listed.name, want)
	}
}
