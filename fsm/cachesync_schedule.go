package fsm

// Schedule starts reconciliations of a mapping repeatedly. The leader calculates the slots; the state has the rules and
// the slot that was used last.
type Schedule struct {
	Mapping string `cbor:"1,keyasint"`
	ReconciliationOptions
	Cron               string `cbor:"32,keyasint"`
	Zone               string `cbor:"33,keyasint,omitempty"` // of the cron expression and the window, as the tz database calls it; empty: UTC
	JitterMs           uint64 `cbor:"34,keyasint,omitempty"` // a reconciliation begins up to this much later, at random, so that mappings do not all begin together
	WindowFrom         string `cbor:"35,keyasint,omitempty"` // time of the day, HH:MM, from which reconciliations may begin and run
	WindowTo           string `cbor:"36,keyasint,omitempty"` // end of that time; an unfinished reconciliation then waits for the next window
	Version            uint64 `cbor:"37,keyasint"`           // from the token counter
	LastSlot           uint64 `cbor:"38,keyasint,omitempty"` // milliseconds of the wall clock
	LastReconciliation uint64 `cbor:"39,keyasint,omitempty"` // begun by a slot
	Skipped            uint64 `cbor:"40,keyasint,omitempty"` // slots that were skipped because the last reconciliation was unfinished
	Index              uint64 `cbor:"41,keyasint"`
}

// ScheduleResult is the result of the schedule commands.
type ScheduleResult struct {
	Version uint64 `cbor:"1,keyasint,omitempty" json:",omitempty"`
}

// PutSchedule creates or replaces the schedule of a mapping. An equal one changes nothing. Slots until WallMs are
// skipped. See IfAny for IfVersion.
type PutSchedule struct {
	Mapping string `cbor:"1,keyasint"`
	ReconciliationOptions
	Cron       string `cbor:"32,keyasint"`
	Zone       string `cbor:"33,keyasint,omitempty"`
	JitterMs   uint64 `cbor:"34,keyasint,omitempty"`
	WindowFrom string `cbor:"35,keyasint,omitempty"`
	WindowTo   string `cbor:"36,keyasint,omitempty"`
	IfVersion  uint64 `cbor:"37,keyasint,omitempty"`
	WallMs     uint64 `cbor:"38,keyasint,omitempty"` // wall clock of the request
}

func (PutSchedule) kind() Kind { return kindPutSchedule }

func (c PutSchedule) inBounds() bool {
	return c.fit() && c.Cron != "" && len(c.Cron) <= NameBytesMax && len(c.Zone) <= NameBytesMax &&
		len(c.WindowFrom) <= timeOfDayBytes && len(c.WindowTo) <= timeOfDayBytes && c.JitterMs <= WaitMaxMs && c.WallMs <= TokenMax
}

func (c PutSchedule) apply(s *cachesync) Result {
	if !c.inBounds() {
		return refuse(CodeInvalid, "schedule out of bounds")
	}
	if !s.mappings.has(c.Mapping) {
		return refuse(CodeMappingNotFound, "no such cache: "+c.Mapping)
	}
	old, known := s.schedules.get(c.Mapping)
	if !met(c.IfVersion, old.Version) {
		return refuse(CodeVersionMismatch, "the schedule has another version")
	}
	next := Schedule{Mapping: c.Mapping, ReconciliationOptions: c.ReconciliationOptions, Cron: c.Cron, Zone: c.Zone, JitterMs: c.JitterMs, WindowFrom: c.WindowFrom, WindowTo: c.WindowTo,
		Version: old.Version, LastSlot: old.LastSlot, LastReconciliation: old.LastReconciliation, Skipped: old.Skipped, Index: old.Index}
	if known && next == old {
		return Result{Schedule: &ScheduleResult{Version: old.Version}}
	}
	next.Version, next.LastSlot, next.Index = s.nextToken(), max(old.LastSlot, c.WallMs), s.nextRevision()
	s.schedules.set(c.Mapping, next)
	return Result{Schedule: &ScheduleResult{Version: next.Version}}
}

const timeOfDayBytes = len("23:59")

// DeleteSchedule deletes a schedule. A reconciliation that it began goes on.
type DeleteSchedule struct {
	Mapping   string `cbor:"1,keyasint"`
	IfVersion uint64 `cbor:"2,keyasint,omitempty"`
}

func (DeleteSchedule) kind() Kind { return kindDeleteSchedule }

func (c DeleteSchedule) apply(s *cachesync) Result {
	old, known := s.schedules.get(c.Mapping)
	switch {
	case !known:
		return refuse(CodeScheduleNotFound, "no such schedule")
	case !met(c.IfVersion, old.Version):
		return refuse(CodeVersionMismatch, "the schedule has another version")
	}
	s.schedules.delete(c.Mapping)
	return Result{Schedule: &ScheduleResult{Version: old.Version}}
}

func (s *cachesync) takeSlot(mapping string, slot, reconciliation uint64) {
	planned, _ := s.schedules.get(mapping)
	planned.LastSlot, planned.LastReconciliation, planned.Index = slot, reconciliation, s.nextRevision()
	s.schedules.set(mapping, planned)
}

// skipSlot uses up a slot because the last reconciliation is unfinished. Otherwise it would begin later, at an
// unplanned time.
func (s *cachesync) skipSlot(mapping string, slot uint64) Result {
	planned, _ := s.schedules.get(mapping)
	planned.LastSlot, planned.Index = slot, s.nextRevision()
	planned.Skipped++
	s.schedules.set(mapping, planned)
	return Result{Reconciliation: &ReconciliationResult{}}
}

// Schedule returns the schedule of a mapping.
func (s *cachesync) Schedule(mapping string) (Schedule, bool) { return s.schedules.get(mapping) }

// Schedules visits the schedules in the order of their mappings.
func (s *cachesync) Schedules(visit func(Schedule) bool) {
	s.schedules.ascend("", func(_ string, x Schedule) bool { return visit(x) })
}
