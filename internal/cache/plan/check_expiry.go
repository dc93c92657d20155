package plan

import (
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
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
		d.note("expiry", "keys expire %s to %s after they were written%s", text.Duration(shortest), text.Duration(longest), afterwards)
	case longest > 0:
		d.note("expiry", "keys expire %s after they were written%s", text.Duration(longest), afterwards)
	case spec.Mode == mapping.WriteIfPresent:
		d.note("expiry", "readers choose when their keys expire, and a key keeps its expiry until its row changes")
	default:
		d.note("expiry", "keys never expire")
	}
}
