package mapping

import (
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	guardPrefixDefault  = "qg:"
	guardPrefixBytesMax = 16
)

// guardPrefixes has the prefixes of guards in every cluster: those of mappings, and those of the SDK's fences. A
// mapping may have another prefix.
var guardPrefixes = []string{guardPrefixDefault, "qf:"}

// ReservedForGuards reports whether a key, or the literal beginning of a pattern, begins like a guard.
func ReservedForGuards(key string) bool {
	return slices.ContainsFunc(guardPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// LeaderWritesAlone reports whether the keys can do without guards: only the leader writes them, each belongs to one event,
// and no application has tokens to compare with those of guards.
func (m *Mapping) LeaderWritesAlone() bool {
	reportedByDatabase := m.spec.Way == WayBinlog || m.spec.Way == WayTrigger
	return m.spec.Mode == WriteThrough && reportedByDatabase
}

// GuardKey returns the name of a data key's guard: a small hash with the last applied token. Both are in the same slot
// of a Redis Cluster, so that one script can use them. Redis derives a slot from the text between the first { of a key
// and the next }, or from the whole key if there is none. So there are three forms:
//
//	order:42        qg:{order:42}        the key is the tag
//	{user:1}:name   qg::{user:1}:name    the key has a tag, and it stays the first one
//	a}b             qg:{4ac}:a}b         the key has braces and no tag: one of the same slot is put before it
//
// No two keys share a guard: the second form alone goes on with a colon; the first ends with its only }, the third does
// not. And no guard is a data key, for those that begin with the prefix are refused.
func GuardKey(prefix, key string) string {
	open := strings.IndexByte(key, '{')
	if open < 0 && strings.IndexByte(key, '}') < 0 {
		return prefix + "{" + key + "}"
	}
	if open >= 0 && strings.IndexByte(key[open+1:], '}') > 0 {
		return prefix + ":" + key
	}
	return prefix + "{" + slotTags()[SlotOfTag(key)] + "}:" + key
}

// slotTags has a short text for each slot of a Redis Cluster.
var slotTags = sync.OnceValue(func() *[Slots]string {
	var tags [Slots]string
	for i, left := int64(0), Slots; left > 0; i++ {
		tag := strconv.FormatInt(i, 36)
		if slot := SlotOfTag(tag); tags[slot] == "" {
			tags[slot] = tag
			left--
		}
	}
	return &tags
})

// Slots is the number of slots of a Redis Cluster.
const Slots = 16_384

// SlotOfTag returns the slot of a hash tag, or of a key that has none. Redis derives it from the CRC-16/XMODEM.
func SlotOfTag(tag string) uint16 {
	var crc uint16
	for i := range len(tag) {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^tag[i]]
	}
	return crc % Slots
}

var crcTable = func() (table [256]uint16) {
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ 0x1021
			} else {
				crc <<= 1
			}
		}
		table[i] = crc
	}
	return table
}()
