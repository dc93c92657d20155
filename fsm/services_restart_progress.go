package fsm

import "slices"

// progress holds the facts about a step of a restart that the present instances do not show.
type progress struct {
	tallies
	Failed   []uint64       `cbor:"30,keyasint,omitempty" json:",omitempty"` // incarnations that have counted as a failure
	Spared   []uint64       `cbor:"31,keyasint,omitempty" json:",omitempty"` // starts of the processes whose drain was undone
	Lost     []lostInstance `cbor:"32,keyasint,omitempty" json:",omitempty"` // outdated instances that may still be running
	Recycled []life         `cbor:"33,keyasint,omitempty" json:",omitempty"` // new instances that have ended as planned, in that order

	Unrecovered []string `cbor:"34,keyasint,omitempty" json:",omitempty"` // names of the failed instances that the service still lacks
	Overtaken   []string `cbor:"35,keyasint,omitempty" json:",omitempty"` // ids of starting instances for which no other may stand in
	Stuck       []uint64 `cbor:"36,keyasint,omitempty" json:",omitempty"` // starts of the processes that have the release, and are outdated nevertheless

	// StoppedNames has the instances that the step has stopped, those that had a new release when it began, and those of
	// unsuccessful rollouts that were still down then.
	StoppedNames []string `cbor:"37,keyasint,omitempty" json:",omitempty"`
}

// tallies is the part of a progress that can be compared with ==.
type tallies struct {
	// These are set when the step begins.
	CanarySize   int  `cbor:"1,keyasint,omitempty"` // without the suspects
	SuspectsJoin bool `cbor:"2,keyasint,omitempty"` // the canary is complete only when no outdated suspect is left
	IsIdle       bool `cbor:"3,keyasint,omitempty"` // the service was stopped on purpose, so it wants no instance
	CompleteAt   int  `cbor:"4,keyasint,omitempty"` // the serving instances before the first drain if none was lacking, and otherwise 0

	// A batch is the canary or a wave. It ends when nothing is owed.
	Stopped          int    `cbor:"5,keyasint,omitempty"`  // drains that the step has asked for
	Owed             int    `cbor:"6,keyasint,omitempty"`  // those drains for which no new instance has become available yet
	InBatch          int    `cbor:"7,keyasint,omitempty"`  // drains of the present batch
	BatchHasSuspects bool   `cbor:"8,keyasint,omitempty"`  // one of them was that of a suspect
	Proven           int    `cbor:"9,keyasint,omitempty"`  // instanceCounts.proven at the last count
	Standbys         int    `cbor:"11,keyasint,omitempty"` // that the step has stopped
	LastCanary       uint64 `cbor:"12,keyasint,omitempty"` // the last token before the observation; later instances are not observed

	// A platform may run more instances than were declared, and an operator may remove some without lowering the declared size.
	Due      int `cbor:"10,keyasint,omitempty"` // new instances that should run by now: those at the start, and one for each serving one stopped
	Removed  int `cbor:"22,keyasint,omitempty"` // instances of the declared size that were removed, and that nothing has made up for
	Declared int `cbor:"23,keyasint,omitempty"` // the declared size, if it has not changed since the step began, and otherwise 0

	// Instances that were missing before the step use up the budget, but not the canary or the wave.
	Absent          int    `cbor:"24,keyasint,omitempty" json:",omitempty"` // at most so many of them are still missing
	AbsentAt        uint64 `cbor:"25,keyasint,omitempty" json:",omitempty"` // cluster time until which one of them was awaited
	LacksOnlyAbsent bool   `cbor:"26,keyasint,omitempty" json:",omitempty"` // the step has restarted all others

	ExpectedAtStart int `cbor:"29,keyasint,omitempty" json:",omitempty"` // only with RemembersStops

	// The wait for instances that are missing.
	DueAt      uint64 `cbor:"13,keyasint,omitempty"` // cluster time at which it ends; 0 if the step does not wait
	LeastWork  int    `cbor:"14,keyasint,omitempty"` // the least work that was left since it began
	IsExtended bool   `cbor:"21,keyasint,omitempty"` // for an instance that was starting
	EndedEarly string `cbor:"15,keyasint,omitempty"` // the name of the last new instance that ended before it was ready
	Shortage   string `cbor:"16,keyasint,omitempty"` // describes the instances that did not come, if that was the last failure

	AwaitedStandby bool   `cbor:"27,keyasint,omitempty" json:",omitempty"` // see awaitStandby
	EarlierDueAt   uint64 `cbor:"28,keyasint,omitempty" json:",omitempty"` // cluster time by which an earlier service must serve again
	RoomDueAt      uint64 `cbor:"38,keyasint,omitempty" json:",omitempty"` // see awaitRoom

	Doubt     string `cbor:"39,keyasint,omitempty" json:",omitempty"` // see HoldRollout
	HeldUntil uint64 `cbor:"40,keyasint,omitempty" json:",omitempty"` // cluster time; 0 without a hold

	Failures   int `cbor:"17,keyasint,omitempty"`
	Exits      int `cbor:"18,keyasint,omitempty"` // of new instances, without a known reason
	Excused    int `cbor:"19,keyasint,omitempty"` // missing instances for which the step waits no longer
	ScaledAway int `cbor:"20,keyasint,omitempty"` // SIGTERMs that were taken for a scale-down
}

type lostInstance struct {
	_        struct{} `cbor:",toarray"`
	ID, Name string
}

// life is the time during which a worker ran under one name. Started and Ended are values of the token counter.
type life struct {
	_              struct{} `cbor:",toarray"`
	Name           string
	Started, Ended uint64
	CountsUntil    uint64 // cluster time by which the next process should be available
}

// clone returns a copy, because stored values do not change. A nil progress gives an empty one.
func (g *progress) clone() *progress {
	if g == nil {
		return &progress{}
	}
	return &progress{tallies: g.tallies, Failed: slices.Clone(g.Failed), Spared: slices.Clone(g.Spared), Lost: slices.Clone(g.Lost),
		Recycled: slices.Clone(g.Recycled), Unrecovered: slices.Clone(g.Unrecovered), Overtaken: slices.Clone(g.Overtaken), Stuck: slices.Clone(g.Stuck),
		StoppedNames: slices.Clone(g.StoppedNames)}
}

func (g *progress) equal(other *progress) bool {
	return other != nil && g.tallies == other.tallies && slices.Equal(g.Failed, other.Failed) && slices.Equal(g.Spared, other.Spared) &&
		slices.Equal(g.Lost, other.Lost) && slices.Equal(g.Recycled, other.Recycled) && slices.Equal(g.Unrecovered, other.Unrecovered) &&
		slices.Equal(g.Overtaken, other.Overtaken) && slices.Equal(g.Stuck, other.Stuck) && slices.Equal(g.StoppedNames, other.StoppedNames)
}

// recount counts the instances, and stores what follows from that. No other function changes the progress because of a count.
func (r restartRun) recount() instanceCounts {
	c := r.countInstances()
	r.CompleteAt, r.Recycled, r.Overtaken = c.completeAt, c.recycled, c.overtakenIDs
	r.Declared, r.Removed, r.Excused, r.Unrecovered = c.declared, c.removed, c.excused, c.unrecovered
	r.Absent = c.absent

	// A batch ends when a new instance has become available for each of its drains.
	r.Owed, r.Proven = min(c.stillOwed, max(0, c.down())), c.proven
	if r.Owed == 0 {
		r.InBatch, r.BatchHasSuspects = 0, false
	}
	return c
}
