package health

import "cmp"

// obstacles has the reasons why a cache cannot be current, however long its latest changes are awaited. The status, [Task.Wait],
// [Task.Barrier] and the watermark all take them from [Facts.obstacles].
type obstacles struct {
	// With these, a barrier need not follow the changes.
	missed *finding
	paused *finding

	// With these, changes still arrive. A barrier waits for them, and then says false.
	wrongKeys   *finding
	outOfMemory *finding
}

// obstacles needs only the facts of [Task.basicFacts]. The repair affects only the explanation.
func (f *Facts) obstacles(repair Repair) obstacles {
	return obstacles{missed: f.missedChanges(repair), paused: f.paused(), wrongKeys: cmp.Or(f.inactive(), f.wrongKeys(), f.otherSpelling()),
		outOfMemory: f.outOfMemory()}
}

// blocking returns why changes do not reach Redis, or nil.
func (o obstacles) blocking() *finding { return cmp.Or(o.missed, o.paused) }

// first returns the most important obstacle, or nil if there is none.
func (o obstacles) first() *finding { return cmp.Or(o.blocking(), o.wrongKeys, o.outOfMemory) }
