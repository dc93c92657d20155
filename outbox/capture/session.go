package capture

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// session reads the log for one set of mappings, over one connection.
type session struct {
	*reader
	assignment assignment
	rules      map[string]*mapping.Mapping // of those mappings that this version can use
	head       binlog.Head                 // at its beginning
	stream     *binlog.Stream
	tail       *tail

	dependencies map[string]binlog.Dependencies      // of each mapping, at the logged position
	tables       atomic.Pointer[[]mapping.TableName] // all of them, with those of the mappings
	identified   map[string]time.Time                // when each mapping's tables were last identified

	sharded   []sharded
	listings  map[string]listing              // that the stream has not reached, by mapping
	described map[string]map[string]time.Time // when the log has last changed a shard, by mapping and id

	last          binlog.Batch // without its keys
	loggedAt      time.Time
	waiting       []observation // heads that the stream has not reached, oldest first
	warnedOfPurge bool
	tablesChecked bool   // it has passed an observation, or continues a session that just had
	screened      uint32 // the number of the last observation that holdDoubted has looked at
	compared      uint32 // the number of the last observation that extendVerified has looked at

	delivered bool // rows after the logged position were delivered without events
	removed   removed
	bulk      bulk

	ends []end // of the log, oldest first; see asOf

	lookupsAfter time.Time // until then, children are left to the fan-outs because a lookup has failed
	fanOutRoom   struct {
		last   int
		grewAt time.Time // or when it last sufficed
	}
}

func (r *reader) session(ctx context.Context, assigned assignment) (err error) {
	s := &session{reader: r, assignment: assigned, identified: map[string]time.Time{},
		listings: map[string]listing{}, described: map[string]map[string]time.Time{}}
	defer func() { r.retire(s.stream, err) }()
	if err := s.begin(ctx); err != nil {
		return err
	}

	s.tail = s.newTail()
	defer s.logDelivered(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stream := s.stream
	ended := make(chan error, 1)
	observations := make(chan observation)
	running.Go(func() { ended <- stream.Read(ctx) })
	running.Go(func() { s.watch(ctx, observations) })
	running.Go(func() { s.askForEnds(ctx) })
	running.Go(func() { s.fanOut(ctx) })

	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case err := <-ended:
			if errors.Is(err, binlog.ErrLost) { // what was read before is the last that is known
				return cmp.Or(s.processRest(ctx), err)
			}
			return err
		case <-r.mappings:
			err = s.checkAssignment()
		case <-r.pauses:
			err = s.checkAssignment()
		case seen := <-observations:
			err = s.note(ctx, seen)
		case <-stream.Ready():
		case <-s.whenRemovedAreDue():
		}

		if err == nil {
			err = s.processBatch(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// processRest processes all batches of a stream that has ended.
func (s *session) processRest(ctx context.Context) error {
	for s.stream.HasBacklog() {
		if err := s.processBatch(ctx); err != nil {
			return err
		}
	}
	return s.processBatch(ctx)
}

// waits implements [binlog.Request].Waits. The goroutine of the stream calls it.
func (r *reader) waits(name string) bool {
	var m fsm.Mapping
	r.task.Log.View(func(state *fsm.State) { m, _ = state.Mapping(name) })
	return m.Changed != "" || len(m.Misfits) > 0
}

func (s *session) checkAssignment() error {
	if !s.isStillAssigned(s.assignment) {
		return errReassigned
	}
	return nil
}

// checkAssignmentIfNotified is checkAssignment if a mapping has changed since the last check, and otherwise costs nothing.
func (s *session) checkAssignmentIfNotified() error {
	select {
	case <-s.mappings:
		return s.checkAssignment()
	default:
		return nil
	}
}

// begin prepares the stream, and logs which mappings it follows.
func (s *session) begin(ctx context.Context) (err error) {
	s.state.update(func() {
		if s.state.current.IsZero() {
			s.state.current = time.Now()
		}
	})

	// Take the time before the request. With a later time, a row image could overwrite a newer value that was read in between.
	asked := time.Now()
	if s.head, err = s.server.Look(ctx); err != nil {
		return err
	}
	s.noteEnd(end{asked, s.head.Offset})

	s.rules = s.compile()
	request := binlog.Request{Reader: s.id(), From: s.assignment.position, Held: s.heldBefore(), Mappings: s.rules, Schema: &s.schema, Images: s.takesImages(),
		KeysMax: fsm.EventsBatchMax, HeldMax: fsm.HeldMax, HeldKeysMax: fsm.HeldRowsMax, Waits: s.waits,
		Compare: func(ctx context.Context, name string) { s.task.Tables(ctx, name) }}

	// After a gap, begin at the head. Reconciliations, which are requested below, cover the missed changes.
	gap := s.gapReason
	if request.From == "" {
		gap = cmp.Or(gap, "the binary log was not read for a time")
	}
	if gap != "" {
		request.From = s.head.Position()
		request.Held = nil
	}

	// What the last session knew about the tables is valid only at the position where it stopped.
	if gap != "" || s.loggedPosition != s.assignment.position {
		s.schema = binlog.Schema{}
		s.followed = nil
		s.unidentified = nil
		s.closeEndedStream()
	}

	// Listing hundreds of shards takes long, and barriers should not wait for that whenever somebody adds a cache.
	s.tablesChecked = s.endedStream != nil && !s.holdsBarriers() && time.Since(s.verifiedAt) < 2*s.task.config.HeadEvery
	request.After = s.endedStream
	request.Unwatched = s.loggedPosition == "" // this is the first session of the term
	if err := s.beginShards(ctx, &request, gap != ""); err != nil {
		return err
	}
	if s.stream, err = s.server.Follow(ctx, s.head, request); err != nil {
		return err
	}
	s.state.update(func() { s.state.whyRead = s.stream.WhyRead })

	s.loggedPosition = s.assignment.position
	s.loggedAt = time.Now()

	first := s.stream.Take()
	s.setDependencies(first.Dependencies)

	// The stream reports no change from before its position. A cache that may have missed one stays stale unless it is reconciled.
	begun := map[string]fsm.Harm{}
	for name, m := range s.assignment.mappings {
		switch {
		case m.Captured == "" && s.followed[name] != m.Table && s.trusted(m, request.Mappings[name]):
			begun[name] = fsm.CauseDescribed.With("its changes are read from the binary log only from now on").AsNeed()
		case m.Captured == "" && s.gapReason == "": // a lost part of the log may have had changes for its former revision
			begun[name] = fsm.Harm{}
		case gap != "":
			begun[name] = fsm.CauseDescribed.With(gap).AsNeed()
		}
	}

	if len(begun) > 0 {
		if err := s.log(ctx, first, begun, slices.Collect(maps.Keys(begun))); err != nil {
			return err
		}
	}

	s.last = first
	// Forget the gap only after its needs are logged, so that the next session still requests them if this one has failed above.
	s.gapReason = ""
	s.followed = map[string]string{}
	for name, m := range s.assignment.mappings {
		s.followed[name] = m.Table
	}
	return nil
}

// compile returns the rules of the mappings. One that this version cannot use stays out, and has a fault.
func (s *session) compile() map[string]*mapping.Mapping {
	rules, unfit := map[string]*mapping.Mapping{}, map[string]string{}
	for name, m := range s.assignment.mappings {
		rule, err := s.task.compiled.Compile(name, m.Revision, m.Spec, m.Columns)
		if err == nil {
			rules[name] = rule
		} else {
			unfit[name] = "this version cannot use the cache, so its changes are not captured"
		}
	}

	s.state.update(func() {
		s.state.unfit = unfit
		s.state.tableFaults = map[string]tableFault{}
		s.state.filter = s.head.Filter()
		s.state.partialRows = s.head.PartialRows()
	})
	return rules
}

// trusted reports whether a cache may count as right although changes before this session were not captured. Otherwise it
// still awaits its first comparison, which will see them.
func (s *session) trusted(m fsm.Mapping, rule *mapping.Mapping) (trusted bool) {
	s.task.Log.View(func(state *fsm.State) {
		now, _ := state.Mapping(m.Name)
		running, unfinished := state.Unfinished(m.Name)
		trusted = now.Compared != nil || (unfinished && running.Revision == m.Revision)
	})
	awaitsNoComparison := rule != nil && rule.Spec().Mode == mapping.Invalidate && !m.Adopted
	return trusted || awaitsNoComparison
}

// heldBefore returns the prepared transactions of the state. They were read without the mappings that begin now.
func (s *session) heldBefore() (all []binlog.Held) {
	for _, h := range s.assignment.held {
		held := binlog.Held{XID: h.XID}
		for _, row := range h.Rows {
			if s.assignment.mappings[row.Mapping].Captured != "" { // otherwise a former revision has named the row
				held.Keys = append(held.Keys, binlog.Key{Mapping: row.Mapping, Key: row.PK})
			}
		}

		for _, name := range slices.Sorted(maps.Keys(s.assignment.mappings)) {
			if s.assignment.mappings[name].Captured == "" || slices.Contains(h.Whole, name) {
				held.Whole = append(held.Whole, name)
			}
		}

		all = append(all, held)
	}
	return all
}

// processBatch logs what the stream has read, and answers the marks that it has passed.
func (s *session) processBatch(ctx context.Context) error {
	began := time.Now()
	b := s.stream.Take()
	identify := s.identifiable(&b)
	needs := s.needsOf(b)
	changes := hasChanges(b)
	if b.Dependencies != nil {
		s.setDependencies(b.Dependencies)
	}

	for _, renamed := range b.Renamed {
		if err := s.task.NoteRename(ctx, renamed.Mapping, renamed.Rename); err != nil {
			return err
		}
	}

	full := len(b.Keys) == fsm.EventsBatchMax
	s.bulk.note(full)

	// The server logs a commit before it is visible, so an earlier delivery could read the old row (C2).
	if err := s.stream.AwaitVisible(ctx, b); err != nil {
		return err
	}
	if err := s.checkAssignmentIfNotified(); err != nil { // a change that was committed after a revision must be read for that revision
		return err
	}

	// The state must list a new shard before its rows are delivered, or a delivery would not look for them there (C7).
	if err := s.followShards(ctx, b); err != nil {
		return err
	}

	for name, row := range b.Unkeyed {
		s.task.NoteUnkeyed(name, row)
	}

	// Deliver directly where that is possible. The keys that remain in the batch become events or fan-outs.
	var parents []binlog.Key
	b.Keys, parents = s.lookUpChildren(ctx, b.Keys)
	b.Keys = s.deliver(ctx, b)
	if len(parents) > 0 && s.lacksRoomFor(ctx, len(parents)) {
		needs = replaceParents(needs, parents)
		parents = nil
	}
	b.Keys = append(b.Keys, parents...)
	s.awaitDeliveries(ctx, b.Keys)
	if err := s.checkAssignmentIfNotified(); err != nil { // the delivery may have read the keys by a new revision
		return err
	}

	// Events, needs and the position share one command, so a leader that dies here loses nothing (C1).
	if hasChanges(b) || len(needs) > 0 || s.positionDue(b) || s.removedAreDue() {
		if err := s.log(ctx, b, needs, identify); err != nil {
			return err
		}
	}

	if len(identify) > 0 {
		s.unidentified = nil
	}

	// Advance only after the batch is logged. After a failure, the next session would otherwise decode earlier rows with later columns.
	s.schema.Advance(b)
	if b.Position == s.loggedPosition {
		s.stream.Stored(ctx, b)
	}

	s.compareWithTables(ctx, b.Reshaped)

	s.last = binlog.Batch{Position: b.Position, Held: b.Held, Offset: b.Offset, Time: b.Time, Unfinished: b.Unfinished}
	// Report progress last, or a barrier could pass while a change of this batch is neither in Redis nor an event.
	if err := s.reportProgress(ctx, b); err != nil {
		return err
	}

	if full {
		return nil
	}
	if !changes && !b.Urgent { // the busy tables of other mappings and databases must not keep this goroutine busy
		return s.tail.rest(ctx, min(time.Millisecond, s.task.config.BatchEvery))
	}
	return s.tail.rest(ctx, s.task.config.BatchEvery-time.Since(began))
}

// reportProgress answers the marks and barriers that a batch has passed. If rows may have been misread, the marks wait, and so do
// the barriers of the mappings that have such rows.
func (s *session) reportProgress(ctx context.Context, b binlog.Batch) error {
	if b.Unsettled {
		s.extendVerified(b)
		s.holdDoubted(b)
	} else {
		if err := s.pass(ctx); err != nil {
			return err
		}
		s.releaseHeld()
	}

	// A table may have been restored outside the binary log while nobody was reading, so the offset alone must not let a barrier pass.
	if s.tablesChecked {
		s.tail.reach(b.Offset)
	}
	return nil
}

func hasChanges(b binlog.Batch) bool {
	return len(b.Keys)+len(b.Whole)+len(b.Reshaped)+len(b.Shards) > 0
}
