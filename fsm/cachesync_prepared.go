package fsm

import (
	"fmt"
	"strconv"
)

// Prepared are events that were announced before their transaction began. They are enqueued when the transaction has
// ended: the application reported it (submit), or the leader checked the transaction's fence row (probe). It does not
// matter whether the transaction committed: a delivery reads the row, and after a rollback finds the old values.
type Prepared struct {
	ID        uint64   `cbor:"1,keyasint"` // a token
	Source    string   `cbor:"2,keyasint"` // where the fence is; all rows are of this source
	Events    []RowRef `cbor:"3,keyasint"`
	Instance  string   `cbor:"4,keyasint,omitempty"` // when it ends, the fence is checked at once
	CreatedAt uint64   `cbor:"5,keyasint"`           // cluster time
	ProbeAt   uint64   `cbor:"6,keyasint"`           // cluster time of the next check of the fence
	Probes    uint32   `cbor:"7,keyasint,omitempty"` // checks that found the transaction open
	Index     uint64   `cbor:"8,keyasint"`
	Spans     []byte   `cbor:"9,keyasint,omitempty"`  // see spansFit
	By        uint64   `cbor:"10,keyasint,omitempty"` // the access token whose quota its events count towards

	Shares bool `cbor:"11,keyasint,omitempty" json:",omitempty"` // its events count for By, whoever enqueues them
}

// PreparedID returns the public id of prepared events. It begins with a letter, so that it cannot be mistaken for a
// token.
func PreparedID(id uint64) string { return "p" + strconv.FormatUint(id, 10) }

// FenceID returns the id of the fence row of prepared events. It includes the cluster's id, because two clusters may
// use one database.
func FenceID(cluster string, id uint64) string { return cluster + "." + PreparedID(id) }

// Verdict is the result of reading a fence.
type Verdict string

const (
	VerdictCommitted  Verdict = "committed"
	VerdictRolledBack Verdict = "rolled_back" // it can no longer commit: the probe has taken its fence row
	VerdictOpen       Verdict = "open"
)

// PreparedResult is the result of the commands about prepared events. Ended is false if they had ended before.
type PreparedResult struct {
	ID     uint64       `cbor:"1,keyasint,omitempty" json:",omitempty"`
	TTLMs  uint64       `cbor:"2,keyasint,omitempty" json:",omitempty"`
	Ended  bool         `cbor:"3,keyasint,omitempty" json:",omitempty"` // by this command
	Tokens []EventToken `cbor:"4,keyasint,omitempty" json:",omitempty"`
	Source string       `cbor:"5,keyasint,omitempty" json:",omitempty"`
}

// PrepareEvents announces events. They count towards the limit of pending events from now on, so that there is room for
// them when they are submitted.
type PrepareEvents struct {
	Source   string   `cbor:"1,keyasint"`
	Events   []RowRef `cbor:"2,keyasint"`
	TTLMs    uint64   `cbor:"3,keyasint"`
	Instance string   `cbor:"4,keyasint,omitempty"`
	Spans    []byte   `cbor:"5,keyasint,omitempty"`
}

func (PrepareEvents) kind() Kind { return kindPrepareEvents }

func (c PrepareEvents) apply(s *State) Result {
	if c.TTLMs < PreparedTTLMinMs || c.TTLMs > PreparedTTLMaxMs || c.Source == "" {
		return refuse(CodeInvalid, "source or time of prepared events out of bounds")
	}
	if r := s.checkRows(c.Events, c.Spans, PKBytesMax); r.Refused() {
		return r
	}
	for _, ref := range c.Events {
		if m, _ := s.mappings.get(ref.Mapping); m.Source != c.Source {
			return refuse(CodeInvalid, "all events of one transaction are of one source: "+ref.Mapping+" is of "+m.Source)
		}
	}
	if c.Instance != "" {
		v, ok := s.instances.get(c.Instance)
		switch {
		case !ok:
			return refuseInstance(CodeInstanceNotFound)
		case !v.State.Live():
			return refuse(CodeInstanceState, "the instance has ended")
		}
	}
	if s.prepared.len() >= s.capacity.prepared || s.events.len()+s.reserved+len(c.Events) > s.capacity.pending {
		return refuse(CodeOutboxFull, "the outbox is full: it holds its maximum of pending events")
	}
	if r := s.roomFor(quotaEvents, len(c.Events), s.capacity.pending); r.Refused() {
		return r
	}
	if s.hasShare(quotaPrepared, s.capacity.prepared) {
		return refuseShare(quotaPrepared)
	}
	now := s.counters.Now
	p := Prepared{ID: s.nextToken(), Source: c.Source, Events: c.Events, Instance: c.Instance, Spans: c.Spans, CreatedAt: now, ProbeAt: now + c.TTLMs,
		By: s.caller.Counted(), Shares: s.caller.Shares}
	s.putPrepared(p)
	return Result{Prepared: &PreparedResult{ID: p.ID, TTLMs: c.TTLMs, Source: c.Source}}
}

func (s *cachesync) putPrepared(p Prepared) {
	p.Index = s.nextRevision()
	s.prepared.set(p.ID, p)
	s.indexPrepared(p, 1)
}

// indexPrepared adds prepared events to the derived data (sign 1), or removes them (sign -1).
func (s *cachesync) indexPrepared(p Prepared, sign int) {
	s.reserved += sign * len(p.Events)
	s.take(p.By, quotaEvents, sign*len(p.Events))
	for _, ref := range p.Events {
		s.occupy(ref, sign)
		if s.reservedOf[ref.Mapping] += sign; s.reservedOf[ref.Mapping] == 0 {
			delete(s.reservedOf, ref.Mapping)
		}
		if s.announced[ref] += sign; s.announced[ref] == 0 {
			delete(s.announced, ref)
		}
	}
	due, owner := p.dueIndex(), p.ownerIndex()
	if sign > 0 {
		s.probes.add(due)
	} else {
		s.probes.remove(due)
	}
	switch {
	case p.Instance == "":
	case sign > 0:
		s.preparers.add(owner)
	default:
		s.preparers.remove(owner)
	}
}

func (p Prepared) dueIndex() pair {
	return pair{group: p.Source, num: p.ProbeAt, name: strconv.FormatUint(p.ID, 10)}
}

func (p Prepared) ownerIndex() pair { return pair{group: p.Instance, num: p.ID} }

// endPrepared deletes prepared events and, if deliver is true, enqueues them.
func (s *cachesync) endPrepared(p Prepared, deliver bool) []EventToken {
	s.indexPrepared(p, -1)
	s.prepared.delete(p.ID)
	if !deliver {
		return nil
	}
	if p.Shares {
		defer func(by Caller) { s.caller = by }(s.caller)
		s.caller = Caller{Token: p.By}
	}
	return s.enqueueAll(p.Events, p.Spans, 0, false)
}

// findPrepared returns prepared events by id. If there are none, over reports whether they existed: ids are tokens, and
// every issued token is at most the counter.
func (s *cachesync) findPrepared(id uint64) (p Prepared, ok, over bool) {
	p, ok = s.prepared.get(id)
	return p, ok, !ok && id != 0 && id <= s.counters.Token
}

// SubmitPrepared reports that the transaction has ended. It succeeds if the events were enqueued before.
type SubmitPrepared struct {
	ID uint64 `cbor:"1,keyasint"`

	OwnOnly bool `cbor:"2,keyasint,omitempty" json:",omitempty"` // refused if another access token has prepared the events
}

func (SubmitPrepared) kind() Kind { return kindSubmitPrepared }

func (c SubmitPrepared) apply(s *cachesync) Result { return s.concludePrepared(c.ID, c.OwnOnly, true) }

// CancelPrepared reports that the transaction was rolled back or never begun.
type CancelPrepared struct {
	ID uint64 `cbor:"1,keyasint"`

	OwnOnly bool `cbor:"2,keyasint,omitempty" json:",omitempty"` // refused if another access token has prepared the events
}

func (CancelPrepared) kind() Kind { return kindCancelPrepared }

func (c CancelPrepared) apply(s *cachesync) Result { return s.concludePrepared(c.ID, c.OwnOnly, false) }

func (s *cachesync) concludePrepared(id uint64, ownOnly, deliver bool) Result {
	p, ok, over := s.findPrepared(id)
	switch {
	case over:
		return Result{Prepared: &PreparedResult{ID: id}}
	case !ok:
		return refuse(CodePreparedNotFound, "no such prepared events")
	case ownOnly && p.By != s.caller.Counted():
		return refuse(CodeForbidden, "the prepared events belong to another access token")
	}
	return Result{Prepared: &PreparedResult{ID: id, Ended: true, Tokens: s.endPrepared(p, deliver)}}
}

// Probe is the result of checking the fence of one transaction.
type Probe struct {
	_       struct{} `cbor:",toarray"`
	ID      uint64
	Verdict Verdict
	DelayMs uint64 // VerdictOpen: until the next check
}

// ProbePrepared logs the results of fence checks. Events that have been submitted or canceled since are skipped.
type ProbePrepared struct {
	Probes []Probe `cbor:"1,keyasint"`
}

func (ProbePrepared) kind() Kind { return kindProbePrepared }

func (c ProbePrepared) apply(s *cachesync) Result {
	if len(c.Probes) > ProbesBatchMax {
		return refuse(CodeInvalid, "too many probes at a time")
	}
	var r OutboxResult
	for _, probe := range c.Probes {
		p, ok := s.prepared.get(probe.ID)
		if !ok || probe.DelayMs > WaitMaxMs {
			continue
		}
		r.Settled++
		if probe.Verdict == VerdictOpen {
			s.indexPrepared(p, -1)
			p.Probes++
			p.ProbeAt = s.counters.Now + probe.DelayMs
			s.putPrepared(p)
			continue
		}
		s.endPrepared(p, true)
	}
	return Result{Outbox: &r}
}

// hurryPrepared makes the fences of an ended instance's transactions due for a check.
func (s *cachesync) hurryPrepared(instance string) {
	var late []Prepared
	s.preparers.each(instance, func(x pair) bool {
		if p, _ := s.prepared.get(x.num); p.ProbeAt > s.counters.Now {
			late = append(late, p)
		}
		return true
	})
	for _, p := range late {
		s.indexPrepared(p, -1)
		p.ProbeAt = s.counters.Now
		s.putPrepared(p)
	}
}

// Prepared returns prepared events by their id.
func (s *cachesync) Prepared(id uint64) (Prepared, bool) { return s.prepared.get(id) }

// AllPrepared visits prepared events in the order of their ids, from the given one.
func (s *cachesync) AllPrepared(from uint64, visit func(Prepared) bool) {
	s.prepared.ascend(from, func(_ uint64, p Prepared) bool { return visit(p) })
}

// DuePrepared visits the prepared events of a source whose fence is due for a check, in the order of their due times.
func (s *cachesync) DuePrepared(source string, now uint64, visit func(Prepared) bool) {
	s.probes.each(source, func(x pair) bool {
		if x.num > now {
			return false
		}
		id, err := strconv.ParseUint(x.name, 10, 64)
		if err != nil {
			panic(fmt.Sprintf("fsm: index of probes holds %q", x.name))
		}
		p, _ := s.prepared.get(id)
		return visit(p)
	})
}

// NextProbe returns the cluster time at which the next fence of a source is due for a check.
func (s *cachesync) NextProbe(source string) (uint64, bool) {
	x, ok := s.probes.first(source)
	return x.num, ok
}

// PreparedOf returns the number of open prepared transactions of an instance.
func (s *cachesync) PreparedOf(instance string) int { return s.preparers.count(instance) }

// RowPrepared reports whether a prepared event names the row.
func (s *cachesync) RowPrepared(row RowRef) bool { return s.announced[row] > 0 }

// PreparedCount returns the number of events that wait for the end of their transactions.
func (s *cachesync) PreparedCount() int { return s.reserved }
