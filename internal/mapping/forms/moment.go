package forms

import (
	"cmp"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// moment is a time as it was written.
type moment struct {
	at     time.Time // in UTC, also if no zone was given
	zoned  bool      // it has a zone, or is a number of seconds since 1970
	digits int       // of the fraction of a second

	offset time.Duration // from UTC, as it was written
}

const (
	dayLayout      = "2006-01-02"
	clockLayout    = "15:04:05"
	secondsBytes   = len(dayLayout + " " + clockLayout)
	fractionMax    = 9
	millisDigits   = 3
	epochMillisMin = 10_000_000_000 // seconds reach this number in the year 2286; as milliseconds it is April 1970
)

// momentOf reads a time in ISO 8601 with or without a zone, as the server prints it, as a number since 1970, or as
// Java's list of year, month, day and so on.
func momentOf(v value) (m moment, ok bool) {
	switch v.kind {
	case text:
		if m, ok = parseMoment(v.text); ok || !v.bare {
			return m, ok
		}
		if m, ok = epochMoment(v.text); ok {
			return m, ok
		}
		return listedMoment(v.text)
	case number:
		return epochMoment(v.text)
	case composite:
		return listedMoment(v.text)
	}
	return moment{}, false
}

func parseMoment(s string) (m moment, ok bool) {
	if len(s) == len(dayLayout) {
		at, err := time.Parse(dayLayout, s)
		return moment{at: at}, err == nil
	}
	if len(s) < secondsBytes || s[len(dayLayout)] != ' ' && s[len(dayLayout)] != 'T' {
		return m, false
	}
	at, err := time.Parse(dayLayout+" "+clockLayout, s[:len(dayLayout)]+" "+s[len(dayLayout)+1:secondsBytes])
	if err != nil {
		return m, false
	}
	rest := s[secondsBytes:]
	if strings.HasPrefix(rest, ".") {
		for m.digits = 0; m.digits+1 < len(rest) && rest[m.digits+1] >= '0' && rest[m.digits+1] <= '9'; {
			m.digits++
		}
		if m.digits == 0 || m.digits > fractionMax {
			return m, false
		}
		nanos, _ := strconv.Atoi((rest[1:m.digits+1] + "000000000")[:fractionMax])
		at, rest = at.Add(time.Duration(nanos)), rest[m.digits+1:]
	}
	offset, zoned, ok := parseOffset(rest)
	m.at, m.zoned = at.Add(-offset), zoned
	m.offset = offset
	return m, ok
}

// parseOffset reads the zone after a time: nothing, Z, UTC, or an offset such as +02:00, +0200 or +02, with or without
// a space before it.
func parseOffset(s string) (offset time.Duration, zoned, ok bool) {
	s = strings.TrimPrefix(s, " ")
	switch {
	case s == "":
		return 0, false, true
	case s == "Z" || s == "UTC":
		return 0, true, true
	}
	for _, layout := range []string{"-07:00", "-0700", "-07"} {
		if len(s) != len(layout) {
			continue
		}
		if t, err := time.Parse(layout, s); err == nil {
			_, seconds := t.Zone()
			return time.Duration(seconds) * time.Second, true, true
		}
	}
	return 0, false, false
}

// epochMoment reads milliseconds since 1970, or seconds if the number is too small for milliseconds.
func epochMoment(s string) (m moment, ok bool) {
	d, ok := parseDecimal(s)
	if !ok || d.magnitude() > 15 || d.exponent < -fractionMax {
		return m, false
	}
	r := d.rational()
	_, fraction, _ := strings.Cut(s, ".")
	digits := len(fraction) // as written, including zeros at the end
	if new(big.Rat).Abs(r).Cmp(big.NewRat(epochMillisMin, 1)) >= 0 {
		if !r.IsInt() {
			return m, false
		}
		return moment{at: time.UnixMilli(r.Num().Int64()).UTC(), zoned: true, digits: millisDigits}, true
	}
	nanos := r.Mul(r, big.NewRat(int64(time.Second), 1))
	return moment{at: time.Unix(0, 0).Add(time.Duration(nanos.Num().Int64())).UTC(), zoned: true, digits: digits}, nanos.Num().IsInt64()
}

// listedMoment reads [year, month, day, hour, minute, second, nanosecond]. Java omits zeros at the end.
func listedMoment(s string) (m moment, ok bool) {
	if !strings.HasPrefix(s, "[") {
		return m, false
	}
	parts := strings.Split(strings.Trim(s, "[]"), ",")
	if len(parts) < 3 || len(parts) > 7 || len(parts) == 4 {
		return m, false
	}
	var n [7]int
	for i, part := range parts {
		var err error
		if n[i], err = strconv.Atoi(part); err != nil {
			return m, false
		}
	}
	at := time.Date(n[0], time.Month(n[1]), n[2], n[3], n[4], n[5], n[6], time.UTC)
	same := at.Year() == n[0] && int(at.Month()) == n[1] && at.Day() == n[2] && at.Hour() == n[3] && at.Minute() == n[4] && at.Second() == n[5] && at.Nanosecond() == n[6]
	return moment{at: at, digits: fractionMax}, same
}

// sameTime compares a DATE, DATETIME or TIMESTAMP. The first two are local times in the program's zone; the server
// returns the third in UTC.
func (r Rules) sameTime(c mapping.Column, cell string, v value) judgement {
	stored, known := parseMoment(cell)
	if !known { // a date that does not exist, such as 0000-00-00
		return sameIf(v.kind == text && v.text == cell)
	}
	cached, ok := momentOf(v)
	if !ok {
		return different
	}
	instant := c.Base() == "timestamp"
	local := cmp.Or(r.Zone, r.declared)
	switch {
	case instant && !cached.zoned && r.Zone != nil:
		return r.sameOnTheWall(stored.at, cached)
	case !instant && cached.zoned && local != nil:
		cached.at = wall(cached.at, local)
	}
	return sameIf(sameMoment(stored.at, cached, c.Fsp))
}

// wall returns the local time in the zone, with UTC as its location.
func wall(t time.Time, zone *time.Location) time.Time {
	_, offset := t.In(zone).Zone()
	return t.Add(time.Duration(offset) * time.Second)
}

// sameMoment accepts a cached value with three decimal places as equal if it is the stored time truncated to
// milliseconds, as Django, Rails, Java and JavaScript write it.
func sameMoment(stored time.Time, cached moment, fsp int) bool {
	if cached.digits == millisDigits && fsp > millisDigits {
		stored = stored.Truncate(time.Millisecond)
	}
	return stored.Equal(cached.at)
}

// sameOnTheWall compares an instant with a local time. When summer time ends, a local time can mean two instants.
func (r Rules) sameOnTheWall(stored time.Time, cached moment) judgement {
	if !sameMoment(wall(stored, r.Zone), cached, fractionMax) {
		return different
	}
	from, to := stored.In(r.Zone).ZoneBounds()
	for _, other := range []time.Time{from.Add(-time.Second), to} {
		if other.IsZero() || from.IsZero() {
			continue
		}
		_, offset := other.Zone()
		if twin := wall(stored, r.Zone).Add(-time.Duration(offset) * time.Second); !twin.Equal(stored) && wall(twin, r.Zone).Equal(wall(stored, r.Zone)) {
			return judgement{why: "a time without a zone, in the hour that clocks showed twice"}
		}
	}
	return same
}

// sameClock compares a TIME, which Rails writes with a date.
func sameClock(cell string, v value) judgement {
	const day = "2000-01-01T"
	if v.kind != text {
		return different
	}
	written := v.text
	if strings.HasPrefix(written, day) && strings.HasSuffix(written, "Z") {
		written = strings.TrimSuffix(strings.TrimPrefix(written, day), "Z")
	}
	return sameIf(trimFraction(written) == trimFraction(cell))
}

// trimFraction removes the zeros at the end of a fraction.
func trimFraction(s string) string {
	if strings.Contains(s, ".") {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s
}
