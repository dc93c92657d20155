package fsm

// PauseScope selects what a pause stops.
type PauseScope string

const (
	PauseAll     PauseScope = "all"
	PauseMapping PauseScope = "mapping"
	PauseTarget  PauseScope = "target"
	PauseSource  PauseScope = "source" // its relay and the checks of its fences; deliveries that read from it go on
)

// Pause stops deliveries or a relay until it is deleted.
type Pause struct {
	Scope  PauseScope `cbor:"1,keyasint"`
	Name   string     `cbor:"2,keyasint,omitempty"` // empty for all
	Reason string     `cbor:"3,keyasint,omitempty"`
	At     uint64     `cbor:"4,keyasint"` // cluster time
	Index  uint64     `cbor:"5,keyasint"`

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

func pauseKey(scope PauseScope, name string) string { return string(scope) + "\x00" + name }

func (sc PauseScope) fits(name string) bool {
	switch sc {
	case PauseAll:
		return name == ""
	case PauseMapping, PauseTarget, PauseSource:
		return name != "" && len(name) <= NameBytesMax
	}
	return false
}

// PauseOutbox stops deliveries. New events are still accepted. Repeating it changes the reason.
type PauseOutbox struct {
	Scope  PauseScope `cbor:"1,keyasint"`
	Name   string     `cbor:"2,keyasint,omitempty"`
	Reason string     `cbor:"3,keyasint,omitempty"`
	WallMs uint64     `cbor:"4,keyasint,omitempty"` // wall clock of the request, only to be shown
}

func (PauseOutbox) kind() Kind { return kindPauseOutbox }

func (c PauseOutbox) apply(s *cachesync) Result {
	if !c.Scope.fits(c.Name) || len(c.Reason) > ReasonBytesMax {
		return refuse(CodeInvalid, "pause all, a mapping, a target or a source")
	}
	if c.Scope == PauseMapping && !s.mappings.has(c.Name) {
		return refuse(CodeMappingNotFound, "no such cache: "+c.Name)
	}
	key := pauseKey(c.Scope, c.Name)
	old, paused := s.pauses.get(key)
	switch {
	case paused && old.Reason == c.Reason:
		return Result{}
	case !paused && s.pauses.len() >= PausesMax:
		return refuse(CodePausesFull, "the outbox has its maximum of pauses: resume one first")
	case !paused && s.hasShare(quotaPauses, PausesMax):
		return refuseShare(quotaPauses)
	case !paused:
		old.At, old.Creator = s.counters.Now, s.creator()
	}
	s.pauses.set(key, Pause{Scope: c.Scope, Name: c.Name, Reason: c.Reason, At: old.At, Creator: old.Creator, Index: s.nextRevision()})
	s.auditPause("outbox.pause", c.Scope, c.Name, c.WallMs, c.Reason)
	return Result{}
}

// ResumeOutbox ends a pause. It succeeds if there is none.
type ResumeOutbox struct {
	Scope  PauseScope `cbor:"1,keyasint"`
	Name   string     `cbor:"2,keyasint,omitempty"`
	WallMs uint64     `cbor:"3,keyasint,omitempty"`
}

func (ResumeOutbox) kind() Kind { return kindResumeOutbox }

func (c ResumeOutbox) apply(s *cachesync) Result {
	if !c.Scope.fits(c.Name) {
		return refuse(CodeInvalid, "resume all, a mapping, a target or a source")
	}
	if _, paused := s.pauses.delete(pauseKey(c.Scope, c.Name)); paused {
		s.auditPause("outbox.resume", c.Scope, c.Name, c.WallMs, "")
	}
	return Result{}
}

func (s *cachesync) auditPause(action string, scope PauseScope, name string, wallMs uint64, reason string) {
	subject := "all"
	if name != "" {
		subject = string(scope) + " " + name
	}
	s.audit(AuditEntry{WallMs: wallMs, Action: action, Subject: subject, Reason: reason})
}

// Paused reports whether deliveries of a mapping are paused, for any scope or for its removal.
func (s *cachesync) Paused(m Mapping) bool {
	if m.IsBeingRemoved() {
		return true
	}
	return s.pauses.len() > 0 && (s.pauses.has(pauseKey(PauseAll, "")) || s.pauses.has(pauseKey(PauseMapping, m.Name)) || s.pauses.has(pauseKey(PauseTarget, m.Target)))
}

// RelayPaused reports whether the relay of a source is paused.
func (s *cachesync) RelayPaused(source string) bool {
	return s.pauses.len() > 0 && (s.pauses.has(pauseKey(PauseAll, "")) || s.pauses.has(pauseKey(PauseSource, source)))
}

// Pauses visits the pauses.
func (s *cachesync) Pauses(visit func(Pause) bool) {
	s.pauses.ascend("", func(_ string, p Pause) bool { return visit(p) })
}
