package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a tz database, such as a minimal container

	"github.com/robfig/cron/v3"
)

const (
	minutesOfDay = 24 * 60
	// slotsMax is the number of slots in two days with one every minute, and half as many more. An expression that has
	// any slot within the window has one among them.
	slotsMax = 3 * minutesOfDay

	fields = 5

	yearsMax = 6 // in which a slot is looked for

	everyHour = 1<<24 - 1 // the library's representation

	// stepMax is more than any time zone has ever set its clock back.
	stepMax = 3 * time.Hour
)

// ErrInvalid means that a plan is invalid. Its text has the reason, for the author of the plan.
var ErrInvalid = errors.New("schedule invalid")

// Names for expressions. @every is refused, because it counts from the start of a process, and there are several.
var descriptors = []string{"@hourly", "@daily", "@weekly", "@monthly"}

var parser = cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)

// Plan is a parsed schedule. The zero Plan has no slots and is always open.
type Plan struct {
	slots    *cron.SpecSchedule
	zone     *time.Location
	eachHour bool // the expression has no fixed hour
	windowed bool
	from, to int // minutes of the day
}

// Parse parses a cron expression, its time zone (empty: UTC), and the window as HH:MM and HH:MM (both empty: all day).
// The zone also applies to the window. The error wraps [ErrInvalid].
func Parse(expression, zone, from, to string) (Plan, error) {
	var p Plan
	var err error
	if p.zone, err = loadZone(zone); err != nil {
		return Plan{}, err
	}
	if p.slots, err = parseCron(expression, p.zone); err != nil {
		return Plan{}, err
	}
	p.eachHour = p.slots.Hour&everyHour == everyHour
	if err := p.setWindow(from, to); err != nil {
		return Plan{}, err
	}
	if p.Next(time.Unix(0, 0)).IsZero() {
		return Plan{}, fmt.Errorf("%w: %q names no moment inside the window", ErrInvalid, expression)
	}
	return p, nil
}

// loadZone refuses the machine's own zone, because it may differ between machines.
func loadZone(name string) (*time.Location, error) {
	if name == "Local" {
		return nil, fmt.Errorf("%w: zone %q is not the same on every node", ErrInvalid, name)
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("%w: no zone is called %q", ErrInvalid, name)
	}
	return zone, nil
}

// parseCron refuses some expressions that the library would accept: those with a zone, an interval, or seconds.
func parseCron(expression string, zone *time.Location) (*cron.SpecSchedule, error) {
	named := slices.Contains(descriptors, expression)
	if !named && (strings.ContainsAny(expression, "@=") || len(strings.Fields(expression)) != fields) {
		return nil, fmt.Errorf("%w: %q is neither five fields (minute hour day month weekday) nor one of %s", ErrInvalid, expression, strings.Join(descriptors, " "))
	}
	parsed, err := parser.Parse(sundayAsZero(expression))
	if err != nil {
		return nil, fmt.Errorf("%w: %q: %w", ErrInvalid, expression, err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, fmt.Errorf("%w: %q names no times", ErrInvalid, expression)
	}
	spec.Location = zone
	return spec, nil
}

// toSeven matches a range of weekdays that ends with 7, and its step.
var toSeven = regexp.MustCompile(`^(?:([0-7])-)?7(?:/([1-7]))?$`)

// sundayAsZero rewrites the weekday 7, which crontab knows and the library does not.
func sundayAsZero(expression string) string {
	parts := strings.Fields(expression)
	if len(parts) != fields {
		return expression
	}
	var days []string
	for item := range strings.SplitSeq(parts[fields-1], ",") {
		found := toSeven.FindStringSubmatch(item)
		if found == nil {
			days = append(days, item)
			continue
		}
		first, _ := strconv.Atoi(cmp.Or(found[1], "7"))
		step, _ := strconv.Atoi(cmp.Or(found[2], "1"))
		for day := first; day <= 7; day += step {
			days = append(days, strconv.Itoa(day%7))
		}
	}
	parts[fields-1] = strings.Join(days, ",")
	return strings.Join(parts, " ")
}

func (p *Plan) setWindow(from, to string) error {
	if from == "" && to == "" {
		return nil
	}
	var err error
	if p.from, err = timeOfDay(from); err != nil {
		return err
	}
	if p.to, err = timeOfDay(to); err != nil {
		return err
	}
	if p.from == p.to {
		return fmt.Errorf("%w: a window from %s to %s is never open", ErrInvalid, from, to)
	}
	p.windowed = true
	return nil
}

func timeOfDay(text string) (minutes int, err error) {
	t, err := time.Parse("15:04", text)
	if err != nil || len(text) != len("15:04") {
		return 0, fmt.Errorf("%w: %q is no time of the day, such as 22:30; a window has two", ErrInvalid, text)
	}
	return t.Hour()*60 + t.Minute(), nil
}

// Next returns the first slot after a given time that is inside the window, or the zero time if there is none within
// years.
func (p Plan) Next(after time.Time) time.Time {
	if p.slots == nil {
		return time.Time{}
	}
	slot := after
	for range slotsMax {
		if slot = p.nextSlot(slot); slot.IsZero() {
			return slot
		}
		if p.Open(slot) && (p.eachHour || !p.repeats(slot)) {
			return slot
		}
	}
	return time.Time{}
}

// nextSlot returns the first slot after a time. It asks the library for one offset of the zone at a time, because that
// miscounts days if the clocks change at midnight.
func (p Plan) nextSlot(after time.Time) time.Time {
	fixed := *p.slots
	for limit := after.AddDate(yearsMax, 0, 0); after.Before(limit); {
		first := after.Add(time.Second).In(p.zone)
		fixed.Location = time.FixedZone(first.Zone())
		slot := fixed.Next(after)
		if slot.IsZero() {
			break
		}
		_, end := first.ZoneBounds()
		if !end.IsZero() && !end.After(first) { // on the last day of a leap year, if the zone is given by a rule
			end = first.Add(time.Hour)
		}
		if end.IsZero() || slot.Before(end) {
			return slot.In(p.zone)
		}
		after = end.Add(-time.Second)
	}
	return time.Time{}
}

// repeats reports whether the clocks of the zone have shown the same time before, and were then set back.
func (p Plan) repeats(slot time.Time) bool {
	_, now := slot.In(p.zone).Zone()
	_, before := slot.Add(-stepMax).In(p.zone).Zone()
	if before <= now {
		return false
	}
	_, then := slot.Add(-time.Duration(before-now) * time.Second).In(p.zone).Zone()
	return then == before
}

// Open reports whether a time is within the window.
func (p Plan) Open(now time.Time) bool {
	if !p.windowed {
		return true
	}
	local := now.In(p.zone)
	at := local.Hour()*60 + local.Minute()
	if p.from < p.to {
		return p.from <= at && at < p.to
	}
	return at >= p.from || at < p.to
}

// Delay returns how long after its slot something begins. It is below the limit, and depends only on the name and the
// slot, so that all callers get the same result.
func Delay(name string, slot time.Time, limit time.Duration) time.Duration {
	if limit <= 0 {
		return 0
	}
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %s", slot.UnixMilli(), name)
	return time.Duration(mix(h.Sum64()) % uint64(limit)).Truncate(time.Millisecond)
}

// mix distributes the bits of a hash whose upper bits depend little on its last bytes.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	return x ^ x>>33
}
