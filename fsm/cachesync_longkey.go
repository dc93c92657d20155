package fsm

import (
	"slices"
)

// The application chooses the keys of an adopted cache, and 255 characters of a slug can take 1,020 bytes. Earlier releases refuse
// the event of such a row, so a command that has one says so in its field LongKeys.

// LongPKBytesMax is the length of the longest row key in such a command.
const LongPKBytesMax = 1_280

// VeryLongPKBytesMax is the same for a command with VeryLongKeys. An index of InnoDB holds 3,072 bytes, which an event may have in
// hexadecimal.
const VeryLongPKBytesMax = 8 << 10

func pkBytesMax(longKeys, veryLongKeys bool) int {
	switch {
	case veryLongKeys:
		return VeryLongPKBytesMax
	case longKeys:
		return LongPKBytesMax
	}
	return PKBytesMax
}

// HasLongKeys reports whether a command with some rows needs LongKeys.
func HasLongKeys(rows []RowRef) bool { return slices.ContainsFunc(rows, RowRef.isLong) }

// HasVeryLongKeys reports whether a command with some rows needs VeryLongKeys too.
func HasVeryLongKeys(rows []RowRef) bool {
	return slices.ContainsFunc(rows, func(r RowRef) bool { return len(r.PK) > LongPKBytesMax })
}

func (r RowRef) isLong() bool { return len(r.PK) > PKBytesMax }

// EventsOf returns the command that enqueues an event for each of some rows, however long their keys are.
func EventsOf(rows []RowRef) EnqueueEvents {
	return EnqueueEvents{Events: rows, LongKeys: HasLongKeys(rows), VeryLongKeys: HasVeryLongKeys(rows)}
}
