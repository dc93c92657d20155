package rediscache

import (
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// slotCount is the number of slots of a Redis Cluster.
const slotCount = mapping.Slots

// slotOf returns the slot of a key: the checksum of the text between its first { and the next }, or of the whole key if
// there is none.
func slotOf(key string) uint16 {
	if _, rest, opened := strings.Cut(key, "{"); opened {
		if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
			key = tag
		}
	}
	return mapping.SlotOfTag(key)
}
