package fsm

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"
)

// The backlog of a mapping is all that waits for delivery: events, repeats, dead letters and prepared events. Each names its row by
// the values of the mapping's key columns, in their order. A revision with other key columns would misread these names. So the
// entry that logs the revision also translates them: if the columns (category, id) become (id, user), then ["7","42"] becomes
// ["42", no value]. Where that is impossible, a reconciliation takes the place of the backlog.

const (
	// UnknownRow is the key of an event whose row has no name under the present revision. Its delivery asks for a reconciliation.
	UnknownRow = "[]"

	// noValue is mapping.NoValue as a part of a key.
	noValue = `"\u0000"`
	// translatedBytesMax is the longest key that is translated. A longer key may be packed, which only package mapping can read.
	translatedBytesMax = PKBytesMax / 2
)

// Backlog describes what becomes of a mapping's unfinished work when the mapping gets a new revision.
type Backlog struct {
	// KeyParts has the former position of each key column, or -1 for a new column. It is empty if no key is translated.
	KeyParts []int `cbor:"1,keyasint,omitempty" json:",omitempty"`
	// Of is the revision to whose key columns KeyParts refers.
	Of uint64 `cbor:"5,keyasint,omitempty" json:",omitempty"`
	// Unreadable means that the keys cannot be translated. Need or a fill must then cover the rows that have changed.
	Unreadable bool `cbor:"2,keyasint,omitempty" json:",omitempty"`

	Need Cause          `cbor:"3,keyasint,omitempty" json:",omitempty"` // why the new revision needs a reconciliation
	Miss *InheritedMiss `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

// InheritedMiss records that a new revision of a mapping takes over keys that are known to be wrong. If it is set, the new revision also
// keeps the [Miss] of the former revision.
type InheritedMiss struct {
	Cause   Cause  `cbor:"1,keyasint"`
	Token   uint64 `cbor:"2,keyasint"`                             // old logs have it, and nothing reads it
	Orphans bool   `cbor:"3,keyasint,omitempty" json:",omitempty"` // keys of deleted rows may be among them
}

func (c PutMapping) backlog() Backlog {
	if c.Succession == nil {
		return Backlog{}
	}
	return c.Succession.Backlog
}

// IsZero reports whether the backlog stays as it is.
func (b Backlog) IsZero() bool {
	return len(b.KeyParts) == 0 && b.Of == 0 && !b.Unreadable && b.Need == "" && b.Miss == nil
}

// carryBacklog applies a [Backlog] to a mapping that has just got its new revision.
func (s *cachesync) carryBacklog(mapping string, b Backlog, former *Miss) {
	switch {
	case b.Unreadable: // its events stay, because a misread event does no harm and some may still be right
		s.dropDeadLettersOf(mapping)
		s.dropRepeatsOf(mapping)
		s.dropBatchesOf(mapping, TokenMax)
		s.translatePrepared(mapping, b)
	case len(b.KeyParts) > 0:
		s.translateEvents(mapping, b)
		s.translateRepeats(mapping, b)
		s.translateBatches(mapping, b)
		s.translatePrepared(mapping, b)
	}

	switch {
	case b.Miss == nil:
	case s.JoinsCauses():
		inherited := missHarmOf(b.Miss.Cause, b.Miss.Orphans)
		inherited.Damage |= former.Damage()
		s.miss(mapping, inherited)
	default:
		s.oldMiss(mapping, b.Miss.Cause, b.Miss.Orphans)
	}
	s.need(mapping, b.Need.Does(OfDeletions)) // the backlog had only ordinary changes
}

// translate returns the name of a row under the new revision, whose key may be [UnknownRow].
func (b Backlog) translate(row RowRef) RowRef {
	unknown := RowRef{Mapping: row.Mapping, PK: UnknownRow}
	var former []json.RawMessage
	if b.Unreadable || json.Unmarshal([]byte(row.PK), &former) != nil || len(former) == 0 {
		return unknown
	}
	if len(row.PK)-longTextBytes(former) > translatedBytesMax {
		return unknown
	}
	parts := slices.Repeat([]string{noValue}, len(b.KeyParts))
	for i, from := range b.KeyParts {
		if from >= 0 && from < len(former) {
			parts[i] = string(former[from])
		}
	}
	return RowRef{Mapping: row.Mapping, PK: "[" + strings.Join(parts, ",") + "]"}
}

// longTextBytes returns the size of the parts of a key that are texts of more than 255 characters, and so neither hexadecimal nor packed.
// No entry before level 10 has such a part, so the logs of earlier releases replay as they did.
func longTextBytes(parts []json.RawMessage) (size int) {
	const shortTextRunesMax, hexDigits, packedMark = 255, "0123456789abcdef", "\x7f"
	for _, part := range parts {
		var text string
		isLong := len(part) > shortTextRunesMax && json.Unmarshal(part, &text) == nil && utf8.RuneCountInString(text) > shortTextRunesMax
		if isLong && strings.Trim(text, hexDigits) != "" && !strings.HasPrefix(text, packedMark) {
			size += len(part)
		}
	}
	return size
}

// translateEvents also replays the dead letters.
func (s *cachesync) translateEvents(mapping string, b Backlog) {
	dead := s.dropDeadLettersOf(mapping)
	for _, e := range s.dropEventsOf(mapping) {
		s.enqueueAs(b.translate(RowRef{Mapping: mapping, PK: e.PK}), e.Reconciliation, 0, e.Drop)
	}
	for _, row := range dead {
		s.enqueueEvent(b.translate(row), 0, 0)
	}
}

// translateRepeats also restarts the steps of each repeat.
func (s *cachesync) translateRepeats(mapping string, b Backlog) {
	for _, former := range s.dropRepeatsOf(mapping) {
		s.repeatSingly(b.translate(former.row()), former.At)
	}
}

// translatePrepared also renames rows that cannot be translated, because their transactions may outlast any reconciliation that
// begins now.
func (s *cachesync) translatePrepared(mapping string, b Backlog) {
	isOwn := func(row RowRef) bool { return row.Mapping == mapping }
	var affected []Prepared
	s.AllPrepared(0, func(p Prepared) bool {
		if slices.ContainsFunc(p.Events, isOwn) {
			affected = append(affected, p)
		}
		return true
	})
	for _, p := range affected {
		s.indexPrepared(p, -1)
		p.Events = slices.Clone(p.Events)
		for i, row := range p.Events {
			if isOwn(row) {
				p.Events[i] = b.translate(row)
			}
		}
		s.putPrepared(p)
	}
}
