package mapping

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/zone"
)

// Zone returns the zone of the mapping's DATETIME and DATE columns, or nil if it declares none.
func (m *Mapping) Zone() *time.Location { return m.zone }

// IsUTC reports whether the zone of a specification or an address is UTC, by name or by default.
func IsUTC(name string) bool { return name == "" || name == "UTC" }

// UsesZone reports whether a value that the mapping writes depends on its zone. columns describes the columns of all its tables.
func (s Spec) UsesZone(columns []Column) bool {
	isLocalTime := func(table, name, format string) bool {
		return slices.ContainsFunc(columns, func(c Column) bool {
			isOfTable := c.Table == table || (c.Table == "" && table == s.Table)
			becomesMidnight := c.Base() == "date" && format != FormatISO8601 // that format leaves a date as it is
			isMoment := c.Base() == "datetime" || becomesMidnight
			return isOfTable && strings.EqualFold(c.Name, name) && isMoment
		})
	}
	formats := func(table string, cached []ColumnSpec) bool {
		return slices.ContainsFunc(cached, func(c ColumnSpec) bool { return c.Format != "" && isLocalTime(table, c.Name, c.Format) })
	}

	scoresByLocalTime := s.Group != nil && isLocalTime(s.Table, s.Group.Score, "")
	uses := formats(s.Table, s.Columns) || scoresByLocalTime
	for _, e := range s.Embed {
		uses = uses || formats(e.Table, e.Columns)
	}
	for _, p := range s.Parents {
		uses = uses || formats(p.Table, p.Columns)
	}
	return uses && s.Mode != Invalidate
}

// WritesUTC reports whether a stored mapping writes its DATETIME or DATE columns as UTC. It goes on doing so, whatever the address of
// its source says, until somebody names another zone.
func WritesUTC(storedSpec, storedColumns []byte) bool {
	var columns []Column
	_ = json.Unmarshal(storedColumns, &columns) // a mapping that does not exist has none
	spec := SpecOf(storedSpec)
	return IsUTC(spec.Zone) && spec.UsesZone(columns)
}

// TakeZone sets the specification's zone to the zone in its source's address, if its values depend on a zone and it names none.
// An error means that the address's zone has no single meaning, so the user must name one.
func (s *Spec) TakeZone(ofAddress string, columns []Column) error {
	if s.Zone != "" || IsUTC(ofAddress) || !s.UsesZone(columns) {
		return nil
	}
	if _, err := zone.Load(ofAddress); err != nil {
		return errors.New("the address of the source has a time zone such as Local, which may mean any, or several that disagree; " +
			"name the zone of the DATETIME and DATE columns with --zone, or with zone in a file, such as Asia/Shanghai or UTC")
	}
	s.Zone = ofAddress
	return nil
}

// ReadersZone returns the zone of an address as the one in which an application reads times, or "" if it is UTC or has no single
// meaning, as Local has none.
func ReadersZone(ofAddress string) string {
	_, err := zone.Load(ofAddress)
	return choose(err == nil && !IsUTC(ofAddress), ofAddress, "")
}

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
