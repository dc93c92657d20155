package redisquiesce

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// The loader of post:1 may read user:7 from another cache. The post is then current only while that very fill of user:7 is in Redis.
// So the post is stored with its lineage: the keys that its loader has read at any depth, with their tokens, and the version that each
// had. A reader fetches their headers in a second round trip, and takes the post for a miss if one has changed.
//
// While the cluster is behind, an unchanged key proves nothing. So the lineage also names the templates of the inner caches, with the
// time of the oldest value of each. The reader applies its own bound to them.

// lineageKeysMax limits the keys of a lineage. A value that depends on more is not stored.
const lineageKeysMax = 256

// keyVersion identifies one fill of a key.
type keyVersion struct {
	key     string
	version uint64
}

// versionOf returns a number that differs between the fills of a typed key, and between the values of any other key.
func versionOf(stored []byte) uint64 {
	if !hasHeader(stored) {
		digest := sha256.Sum256(stored)
		return binary.BigEndian.Uint64(digest[:])
	}

	version := binary.BigEndian.Uint64(stored[len(typedMarker):]) ^ binary.BigEndian.Uint64(stored[prefixBytes:])
	if hasFillID(stored) {
		version ^= binary.BigEndian.Uint64(contentsOf(stored).id)
	}
	return version
}

// lineage is what a value has inherited from the cached values that its loader has read.
type lineage struct {
	keys     []keyVersion
	oldestMs map[string]int64 // by bound.inheritedName
	partial  bool             // it lacks some keys
}

// addKeys keeps both versions of a key that has changed during the load, so that no reader accepts the value.
func (l *lineage) addKeys(keys ...keyVersion) {
	for _, k := range keys {
		switch {
		case slices.Contains(l.keys, k):
		case len(l.keys) < lineageKeysMax:
			l.keys = append(l.keys, k)
		default:
			l.partial = true
		}
	}
}

func (l *lineage) addAge(name string, loadedMs int64) {
	if l.oldestMs == nil {
		l.oldestMs = map[string]int64{}
	}
	if oldest, known := l.oldestMs[name]; !known || loadedMs < oldest {
		l.oldestMs[name] = loadedMs
	}
}

// An encoded lineage is a list of records. Each has one of these kinds, a text and a number.
const (
	recordKey = iota
	recordAge
	_ // earlier SDKs have marked a partial lineage with this kind, and such a value is a miss
)

func (l *lineage) encode() (b []byte) {
	add := func(kind byte, text string, number uint64) {
		b = protowire.AppendString(append(b, kind), text)
		b = protowire.AppendVarint(b, number)
	}

	for _, k := range l.keys {
		add(recordKey, k.key, k.version)
	}
	for name, loadedMs := range l.oldestMs {
		add(recordAge, name, uint64(loadedMs))
	}
	return b
}

// decodeLineage returns false for a lineage that is damaged, or has a record of another SDK.
func decodeLineage(encoded []byte) (l lineage, ok bool) {
	for len(encoded) > 0 {
		kind, rest := encoded[0], encoded[1:]
		text, size := protowire.ConsumeString(rest)
		if size < 0 {
			return l, false
		}

		rest = rest[size:]
		number, size := protowire.ConsumeVarint(rest)
		if size < 0 {
			return l, false
		}
		encoded = rest[size:]

		switch kind {
		case recordKey:
			l.keys = append(l.keys, keyVersion{text, number})
		case recordAge:
			l.addAge(text, int64(number))
		default:
			return l, false
		}
	}
	return l, true
}

// checkLineages reads the keys that the values of some lookups have inherited, and corrects their outcomes.
func (c *Cache) checkLineages(ctx context.Context, lookups []lookup) {
	var r readSet
	first := &lookups[0]
	demands := map[string]demand{}
	for i := range lookups {
		for _, k := range lookups[i].lineage.keys {
			r.add(place{key: k.key, header: c.mayReadHeader(first.typed, k)})
		}
		for name := range lookups[i].lineage.oldestMs {
			if _, known := demands[name]; !known {
				demands[name] = c.inheritedBound(name, first.bound).demand(ctx, first)
			}
		}
	}

	for _, d := range demands {
		if d.strict {
			r.addNotes()
		}
	}
	r.answers = c.read(ctx, first, r.places)
	c.completeHeaders(ctx, first, &r)

	for i := range lookups {
		l := &lookups[i]
		if !l.isUnchanged(&r) {
			l.outcome = outcomeMiss
			l.stored = nil
			l.extra = false
			continue
		}
		for name, loadedMs := range l.lineage.oldestMs {
			l.judgeAge(c.afterRead(demands[name], &r), loadedMs, true)
		}
	}
}

// emptyVersion belongs to the empty string, which GETRANGE also returns for a missing key.
var emptyVersion = versionOf(nil)

// mayReadHeader reports whether the header of a key is likely to show its version. A lineage does not say which keys are typed.
func (c *Cache) mayReadHeader(outer *valueType, k keyVersion) bool {
	if c.withoutGetRange.applies() || k.version == emptyVersion {
		return false
	}
	if !outer.inheritsBytes.applies() {
		return true
	}
	for _, prefix := range c.templates.Range {
		if strings.HasPrefix(k.key, prefix.(string)) {
			return true
		}
	}
	return false
}

// completeHeaders reads the whole value wherever a header was not enough. It notes why, so that later hits save this round trip.
func (c *Cache) completeHeaders(ctx context.Context, l *lookup, r *readSet) {
	wasRefused := false
	for i, a := range r.answers {
		switch p := r.places[i]; {
		case a.word == wordUnsupported:
			wasRefused = true
			r.add(place{key: p.key})
		case p.header && len(a.value) == identityBytes && !hasHeader(a.value):
			l.typed.inheritsBytes.begin(loaderHabitFor)
			r.add(place{key: p.key})
		}
	}
	if added := r.places[len(r.answers):]; len(added) > 0 {
		r.answers = append(r.answers, c.read(ctx, l, added)...)
	}

	// A server that refuses GET too, as with too many clients, has said nothing about GETRANGE.
	if wasRefused && r.answers[len(r.answers)-1].err == nil {
		c.noteRefusedGetRange()
	}
}

// isUnchanged reports whether all inherited keys still have their versions.
func (l *lookup) isUnchanged(r *readSet) bool {
	for _, k := range l.lineage.keys {
		hasWholeValue := r.find(place{key: k.key}) >= 0
		a := r.answerAt(place{key: k.key, header: !hasWholeValue})
		if a.word != wordHit || versionOf(a.value) != k.version {
			return false
		}
	}
	return true
}
