package cronquiesce

import (
	"fmt"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// parseSchedule reads a crontab line whose first field has the seconds.
func parseSchedule(spec string) (cron.Schedule, error) {
	if !strings.Contains(spec, " ") && strings.Contains(spec, "TZ=") { // the library would panic
		return nil, fmt.Errorf("the schedule %q has only a zone", spec)
	}
	parsed, err := cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(spec)
	if err != nil {
		return nil, fmt.Errorf("the schedule %q needs six fields, of which the first has the seconds, or a word such as @daily: %w", spec, err)
	}
	times, isFixed := parsed.(*cron.SpecSchedule)
	if !isFixed {
		return nil, fmt.Errorf("the schedule %q counts from the start of each instance, so each would run the job; use fixed times", spec)
	}

	if times.Next(time.Now()).IsZero() {
		return nil, fmt.Errorf("the schedule %q is never due", spec)
	}

	const everyHour = 1<<24 - 1
	if times.Hour&everyHour == everyHour { // it keeps its intervals when clocks change
		return times, nil
	}
	zone := times.Location
	times.Location = time.UTC
	return wallClock{times, zone}, nil
}

// wallClock is due when the clocks of a zone first reach or pass one of its times. The library alone would run a job twice when clocks go
// back, and leave it out when they go forward.
type wallClock struct {
	times cron.Schedule // what the clocks show, as if that were UTC
	zone  *time.Location
}

func (c wallClock) Next(after time.Time) time.Time {
	offset := func(t time.Time) time.Duration {
		_, seconds := t.In(c.zone).Zone()
		return time.Duration(seconds) * time.Second
	}

	for shown := c.times.Next(after.Add(offset(after))); !shown.IsZero(); shown = c.times.Next(shown) {
		// Try the offset of the day before. If the clocks have changed by then, take the new one, but no time before that change.
		guess := shown.Add(-offset(shown.Add(-24 * time.Hour)))
		due := shown.Add(-offset(guess))
		if changed, _ := guess.In(c.zone).ZoneBounds(); due.Before(changed) {
			due = changed
		}
		if due.After(after) {
			return due
		}
	}
	return time.Time{}
}
