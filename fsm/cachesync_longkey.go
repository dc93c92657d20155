package fsm

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/feature"
)

// The application chooses the keys of an adopted cache, and 255 characters of a slug can take 1,020 bytes. Earlier releases refuse
// the event of such a row, so a command that has one says so in its field LongKeys.

// LongPKBytesMax is the length of the longest row key in such a command.
const LongPKBytesMax = 1_280

// PKBytesMaxAt returns the length of the longest row key that nodes of a level accept.
func PKBytesMaxAt(level int) int { return pkBytesMax(level >= feature.Level7) }

func pkBytesMax(longKeys bool) int {
	if longKeys {
		return LongPKBytesMax
	}
	return PKBytesMax
}

// HasLongKeys reports whether a command with some rows needs LongKeys.
func HasLongKeys(rows []RowRef) bool { return slices.ContainsFunc(rows, RowRef.isLong) }

func (r RowRef) isLong() bool { return len(r.PK) > PKBytesMax }

func (c EnqueueEvents) level() int { return levelIf(c.LongKeys, feature.Level7) }

func (c AdvanceFanOuts) level() int { return levelIf(c.LongKeys, feature.Level7) }
