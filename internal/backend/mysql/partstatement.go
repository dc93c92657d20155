package mysql

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// bounds returns the conditions for the rows of a part after a cursor, which must be in the part. The cursor follows
// the index, while the ends of the part compare every column ascending.
func (p Part) bounds(m *mapping.Mapping, after []string) []string {
	ascending := slices.Clone(m.PrimaryKey())
	for i := range ascending {
		ascending[i].Descending = false
	}
	var conditions []string
	for _, c := range m.PrimaryKey() {
		if c.Nullable && (m.IsGroup() || m.StandsIn()) {
			conditions = append(conditions, quote(c.Name)+" IS NOT NULL")
		}
	}
	if after != nil {
		conditions = append(conditions, keyset(m.PrimaryKey(), afterwards, after))
	}
	if p.From != nil && (after == nil || !slices.Equal(ascending, m.PrimaryKey())) {
		conditions = append(conditions, keyset(ascending, from, p.From))
	}
	if p.To != nil {
		conditions = append(conditions, keyset(ascending, before, p.To))
	}
	return conditions
}

func whereOf(conditions []string) string {
	if len(conditions) == 0 {
		return ""
	}
	return " WHERE " + strings.Join(conditions, " AND ")
}

// selectCursor returns a query for the primary key of the n-th row that meets a condition.
func selectCursor(m *mapping.Mapping, h hints, where string, n int) string {
	var inner, outer strings.Builder
	for i, c := range m.PrimaryKey() {
		alias := "k" + strconv.Itoa(i)
		inner.WriteString(separator(i, ", ", "") + quote(c.Name) + " AS " + alias)
		outer.WriteString(", " + cursorOf("t."+alias, c))
	}
	return "SELECT s.ro, s.sid" + outer.String() + " FROM " + proof + " LEFT JOIN (SELECT " + inner.String() + " FROM " + quote(m.Spec().Table) +
		h.inOrder(m) + where + orderOf(m) + " LIMIT 1 OFFSET " + strconv.Itoa(n-1) + ") AS t ON 1 = 1"
}

// drawPrime is the largest prime below 2^32.
const drawPrime = 4_294_967_291

// draw returns a condition that is true for a share of the rows, selected by a hash of their primary key: (a +
// b·CRC-32) modulo a prime. With random a and b, each row is selected with the same probability, and any two
// independently. CRC-32 alone would not suffice: a salt before the key only flips the same bits of all hashes, so that
// different salts would select the same sample. The server computes it three times as fast as MD5, which is most of the
// cost of a sample.
func draw(primaryKey []mapping.Column, ppm, salt uint64) string {
	a, b := mix(2*salt)%drawPrime, 1+mix(2*salt+1)%(1<<31) // so that the sum stays below 2^64
	var key strings.Builder
	for i, c := range primaryKey {
		key.WriteString(separator(i, ", ", "") + "CAST(" + quote(c.Name) + " AS BINARY)")
	}
	hash := "CRC32(CONCAT_WS(x'00', " + key.String() + "))"
	return "(" + strconv.FormatUint(a, 10) + " + " + strconv.FormatUint(b, 10) + " * " + hash + ") % " + strconv.FormatUint(drawPrime, 10) + " % 1000000 < " + strconv.FormatUint(ppm, 10)
}

// mix returns very different numbers for neighbouring ones. It is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
