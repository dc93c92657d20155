package mapping

import "bytes"

// Types of an [Actual].
const (
	TypeNone      = "none"
	TypeString    = "string"
	TypeHash      = "hash"
	TypeSet       = "set"
	TypeSortedSet = "zset"
	TypeOther     = "other"
)

// NoExpiry is the TTLMillis of a key that never expires, as PTTL returns it.
const NoExpiry = -1

// Actual is what Redis holds for a data key. Value is for TypeString, and for sets that of [EncodeMembers]. Fields are for TypeHash, in any order, including
// fields of other programs. The Value of a string is nil if it was not read.
type Actual struct {
	Type      string
	Value     []byte
	Fields    []Field
	TTLMillis int64 // NoExpiry when there is none
	Denied    bool  // the account may not read the value; only a peek sets it, other reads fail
}

// Verdict is the result of comparing a key. It is stored in reconciliation records: never renumber.
type Verdict uint8

const (
	Equal         Verdict = 1
	FormatOnly    Verdict = 2 // the same JSON value in another notation: readers see no difference
	Stale         Verdict = 3 // another value, or a key without a row
	Missing       Verdict = 4 // a row without a key
	WrongType     Verdict = 5
	NoTTL         Verdict = 6 // the right value, but it would never expire although the mapping sets a TTL
	NotCached     Verdict = 7 // a row without a key, which the mapping allows
	NotComparable Verdict = 8 // the row, or the value in Redis, cannot be read
	WrongTTL      Verdict = 9 // the right value, but it expires later than the mapping allows, or although it must stay
)

var verdictNames = [...]string{Equal: "equal", FormatOnly: "format_only", Stale: "stale", Missing: "missing", WrongType: "wrong_type", NoTTL: "no_ttl",
	NotCached: "not_cached", NotComparable: "not_comparable", WrongTTL: "wrong_ttl"}

// Differs reports whether the key is wrong.
func (v Verdict) Differs() bool {
	return v == Stale || v == Missing || v == WrongType || v.OnlyExpiry()
}

// OnlyExpiry reports whether the key has the right value with a wrong expiry.
func (v Verdict) OnlyExpiry() bool { return v == NoTTL || v == WrongTTL }

func (v Verdict) String() string {
	if int(v) < len(verdictNames) && verdictNames[v] != "" {
		return verdictNames[v]
	}
	return "unknown"
}

// Compare compares what Redis holds for one of the tuple's keys with the row. It renders the row exactly as a delivery
// would. A nil row means that the row does not exist.
//
// The write modes compare the whole value. In a hash they compare the mapping's fields and ignore others. They also
// check the key's expiry: see withTTL. An absent key is Missing if presence is required.
// It is NotCached if presence is optional or the row has no value to write. Invalidate only checks existence, because
// readers fill the keys as they like: a present key is Equal if its row exists and Stale if not; an absent key is
// NotCached.
//
// If neither row nor key exists, the verdict is Equal.
//
// The errors are those of Render: a row that cannot be rendered has no verdict.
func (m *Mapping) Compare(tuple []string, row *Row, actual Actual) (Verdict, error) {
	absent := actual.Type == TypeNone
	if m.spec.Mode == Invalidate {
		return choose(row == nil, choose(absent, Equal, Stale), choose(absent, NotCached, Equal)), nil
	}
	want, err := m.content(tuple, row)
	if err != nil {
		return 0, err
	}
	return m.compareContent(want, row, actual), nil
}

func (m *Mapping) compareContent(want content, row *Row, actual Actual) Verdict {
	switch {
	case m.missing(row):
		if row != nil && !row.Excluded && actual.Type == TypeNone {
			return NotCached // the row has no text to write
		}
		return m.compareGone(actual)
	case m.spec.Encoding == Hash:
		return m.compareHash(want.Fields, actual)
	case actual.Type == TypeNone:
		return m.absent()
	case actual.Type != m.spec.Encoding.Type():
		return WrongType
	}
	return m.withTTL(m.compareValue(want.Value, actual), actual)
}

// absent returns the verdict on a row without a key.
func (m *Mapping) absent() Verdict { return choose(m.optional, NotCached, Missing) }

func (m *Mapping) compareValue(want []byte, actual Actual) Verdict {
	switch {
	case bytes.Equal(want, actual.Value):
		return Equal
	case m.spec.Encoding == JSON && sameJSON(want, actual.Value):
		return FormatOnly
	}
	return Stale
}

// compareGone returns the verdict on a key without a row. An absent key is always right, because what is written for a
// missing row expires.
func (m *Mapping) compareGone(actual Actual) Verdict {
	switch {
	case actual.Type == TypeNone:
		return Equal
	case m.spec.Encoding == Hash && actual.Type != TypeHash, m.Removes() != "" && actual.Type != m.Removes():
		return WrongType
	case m.spec.Encoding == Hash:
		return choose(len(m.managed(nil, actual.Fields)) == 0, Equal, Stale)
	case m.spec.NegativeTTLMillis > 0 && actual.Type == TypeString:
		verdict := m.compareValue(m.negative(), actual)
		return choose(verdict != Stale && actual.TTLMillis < 0, NoTTL, verdict)
	}
	return Stale
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// withTTL returns the verdict on a key for the verdict on its value. A wrong expiry takes the place of FormatOnly, which does
// no harm.
//
// A key must expire within the mapping's TTL. Without one, it must not expire unless it may be absent: readers fill such
// keys, with an expiry of their own choice.
func (m *Mapping) withTTL(ofValue Verdict, actual Actual) Verdict {
	limit := m.spec.TTLMillis
	expires := actual.TTLMillis >= 0
	switch {
	case ofValue == Stale:
	case limit > 0 && !expires:
		return NoTTL
	case limit > 0 && actual.TTLMillis > limit, limit == 0 && expires && !m.optional:
		return WrongTTL
	}
	return ofValue
}

// AllowsExpiry reports whether the key of an existing row expires as the mapping demands.
func (m *Mapping) AllowsExpiry(actual Actual) bool { return m.withTTL(Equal, actual) == Equal }

// AllowsAbsence reports whether a row may lack its key.
func (m *Mapping) AllowsAbsence() bool { return m.optional }

func (m *Mapping) compareHash(want []Field, actual Actual) Verdict {
	switch actual.Type {
	case TypeNone:
		// Redis has no empty hash, so a row with only NULLs has no key.
		if present(want) == 0 {
			return NotCached
		}
		return m.absent()
	case TypeHash:
	default:
		return WrongType
	}
	for i, w := range want {
		at := findField(actual.Fields, w.Name, i)
		there := at >= 0 && !actual.Fields[at].Null
		if there == w.Null || there && !bytes.Equal(actual.Fields[at].Value, w.Value) {
			return Stale
		}
	}
	return m.withTTL(Equal, actual)
}

func present(fields []Field) int {
	n := 0
	for _, f := range fields {
		if !f.Null {
			n++
		}
	}
	return n
}

// sameJSON reports whether two texts have the same canonical form. It returns false if either has none; then only equal
// bytes count.
func sameJSON(a, b []byte) bool {
	ca, errA := CanonicalJSON(a)
	cb, errB := CanonicalJSON(b)
	return errA == nil && errB == nil && bytes.Equal(ca, cb)
}
