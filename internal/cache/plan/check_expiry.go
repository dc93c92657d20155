package plan

import (
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// noteExpiry says when the keys of a new cache expire, or those of a cache whose expiry changes.
func (d *checking) noteExpiry() {
	spec := d.spec
	unchanged := d.old != nil && d.old.TTLMillis == spec.TTLMillis && d.old.TTLJitter == spec.TTLJitter
	if unchanged || spec.Mode == mapping.Invalidate {
		return
	}

	longest := time.Duration(spec.TTLMillis) * time.Millisecond
	shortest := longest - longest/100*time.Duration(spec.TTLJitter)
	afterwards := ""
	if spec.Mode == mapping.WriteThrough && !spec.Fills() {
		afterwards = "; nothing writes an expired key again until its row changes, so readers must fall back to MySQL"
	}

	switch {
	case shortest < longest:
		d.note("expiry", "keys expire %s to %s after they were written%s", shortDuration(shortest), shortDuration(longest), afterwards)
	case longest > 0:
		d.note("expiry", "keys expire %s after they were written%s", shortDuration(longest), afterwards)
	case spec.Mode == mapping.WriteIfPresent:
		d.note("expiry", "readers choose when their keys expire, and a key keeps its expiry until its row changes")
	default:
		d.note("expiry", "keys never expire")
	}
}

// shortDuration returns a duration without its last units if they are zero, such as 1h in place of 1h0m0s.
func shortDuration(d time.Duration) string {
	text := d.String()
	if d%time.Minute == 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%time.Hour == 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
