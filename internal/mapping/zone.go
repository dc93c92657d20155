package mapping

import (
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/zone"
)

// Zone returns the zone of the mapping's DATETIME and DATE columns, or nil if it declares none.
func (m *Mapping) Zone() *time.Location { return m.zone }

// resolveZone returns nil if the specification has no zone, or a wrong one.
func (s Spec) resolveZone(f *faults) *time.Location {
	if s.Zone == "" {
		return nil
	}
	found, err := zone.Load(s.Zone)
	if err != nil {
		f.add("zone", "%v", err)
	}
	return found
}

// formatTime reads a time as Go's MySQL driver does with that zone as its loc, also in an hour that clocks skip or show twice. The
// server prints a TIMESTAMP in UTC, so no zone applies to it.
func (c Column) formatTime(format string, value []byte, in *time.Location) (text []byte, ok bool) {
	if in == nil || c.Base() == "timestamp" {
		in = time.UTC
	}
	printed := string(value)
	if format == FormatRFC3339 && strings.Trim(printed, "0-:. ") == "" {
		return time.Time{}.AppendFormat(nil, time.RFC3339), true
	}

	timed := strings.Contains(printed, " ")
	t, err := time.ParseInLocation(choose(timed, datetimeForm, dateForm), printed, in)
	switch {
	case err != nil:
		return nil, false
	case format == FormatUnixMs:
		return strconv.AppendInt(nil, t.UnixMilli(), 10), true
	case format == FormatISO8601 && !timed:
		return value, true
	}

	if _, offset := t.Zone(); offset%60 != 0 { // the notation has no seconds, which the offsets of old local times need
		t = t.UTC()
	}
	text = t.AppendFormat(make([]byte, 0, len(time.RFC3339Nano)), "2006-01-02T15:04:05")
	if fraction := strings.IndexByte(printed, '.'); fraction >= 0 {
		text = append(text, printed[fraction:]...)
	}
	return t.AppendFormat(text, "Z07:00"), true
}
