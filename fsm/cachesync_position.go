package fsm

// Position is how far the binary log of a source has been read. It is logged in the same entry as the events that were
// read, so that neither can exist without the other.
type Position struct {
	Source string `cbor:"1,keyasint"`
	At     string `cbor:"2,keyasint"` // a GTID set; the state compares it as text
	Index  uint64 `cbor:"3,keyasint"`
	// Held has the XA transactions that are prepared at this position, or is nil. The pointer keeps positions comparable.
	Held *[]Held `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

// LogRead describes the part of a source's binary log from which events were read. From must be the source's present
// position ("" if it has none), so that a deposed leader that still reads changes nothing. To is the new position. In
// the middle of a transaction it equals From.
type LogRead struct {
	Source string `cbor:"1,keyasint"`
	From   string `cbor:"2,keyasint,omitempty"`
	To     string `cbor:"3,keyasint"`
}

// checkRead refuses events that were not read from the present position.
func (s *cachesync) checkRead(r *LogRead) Result {
	if r == nil {
		return Result{}
	}
	if r.Source == "" || len(r.Source) > NameBytesMax || r.To == "" || len(r.To) > PositionBytesMax {
		return refuse(CodeInvalid, "source or position out of bounds")
	}
	present, known := s.positions.get(r.Source)
	switch {
	case r.From != present.At:
		return refuse(CodeStalePosition, "the binary log has been read further, or anew, since")
	case !known && s.positions.len() >= ServersMax:
		return refuse(CodeServersFull, "the cluster keeps its maximum of binary log positions")
	}
	return Result{}
}

func (s *cachesync) advance(r *LogRead) {
	if r != nil && r.From != r.To {
		s.positions.set(r.Source, Position{Source: r.Source, At: r.To, Index: s.nextRevision()})
	}
}

// ForgetPosition deletes the position in a source's binary log, so that its reader starts again. It succeeds if there
// is none.
type ForgetPosition struct {
	Source string `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"`
	WallMs uint64 `cbor:"3,keyasint,omitempty"` // wall clock of the request, only to be shown
}

func (ForgetPosition) kind() Kind { return kindForgetPosition }

func (c ForgetPosition) apply(s *cachesync) Result {
	if len(c.Reason) > ReasonBytesMax {
		return refuse(CodeInvalid, "reason out of bounds")
	}
	if _, known := s.positions.delete(c.Source); known {
		s.audit(AuditEntry{WallMs: c.WallMs, Action: "position.forget", Subject: "source " + c.Source, Reason: c.Reason})
	}
	return Result{}
}

// LogPosition returns how far the binary log of a source has been read, or "" without a position.
func (s *cachesync) LogPosition(source string) string {
	p, _ := s.positions.get(source)
	return p.At
}
