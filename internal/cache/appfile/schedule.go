package appfile

import (
	"cmp"
	"encoding/json"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/reconcile/schedule"
)

const (
	sampleSteps = 1e6       // the cluster stores a sample in parts per million
	countMax    = 1<<53 - 1 // of the API
)

// scheduleEntry takes the flags of quiesce reconciliation schedule set.
type scheduleEntry struct {
	Cron   string        `json:"cron" form:"alone"`
	Zone   string        `json:"zone"`
	Window string        `json:"window"`
	Jitter time.Duration `json:"jitter"`

	Mode        string        `json:"mode"`
	Repair      bool          `json:"repair"`
	From        []string      `json:"from"`
	To          []string      `json:"to"`
	Sample      float64       `json:"sample"`
	Orphans     bool          `json:"orphans"`
	FillMissing bool          `json:"fill_missing"`
	Cap         *int64        `json:"cap"`
	CapPercent  *int64        `json:"cap_percent"`
	Confirm     time.Duration `json:"confirm"`
	Rate        int64         `json:"rate"`
}

var windowForm = regexp.MustCompile(`^\d\d:\d\d-\d\d:\d\d$`)

// request returns the schedule with all its defaults, so that it can be compared with that of the cluster.
func (e *scheduleEntry) request(r *reading) *api.PutSchedule {
	if e == nil {
		return nil
	}
	from, to, _ := strings.Cut(e.Window, "-")
	_, err := schedule.Parse(e.Cron, e.Zone, from, to)
	r.require(err == nil, "schedule", "%v", err)
	r.require(len(e.Cron) <= api.NameBytesMax, "schedule.cron", "may have at most %d bytes", api.NameBytesMax)
	put := &api.PutSchedule{Cron: e.Cron, Zone: e.Zone, JitterMs: r.delay("schedule.jitter", e.Jitter), ReconciliationOptions: e.options(r)}
	if e.Window != "" {
		r.require(windowForm.MatchString(e.Window), "schedule.window", "must be two times of day, such as 22:00-06:00")
		put.Window = &api.ReconciliationWindow{From: from, To: to}
	}
	return put
}

func (e *scheduleEntry) options(r *reading) api.ReconciliationOptions {
	o := api.ReconciliationOptions{Mode: cmp.Or(e.Mode, api.ReconciliationDryRun), Orphans: e.Orphans, FillMissing: e.FillMissing,
		Rate:           r.count("schedule.rate", e.Rate, countMax),
		Cap:            new(uint64(api.ReconciliationCapDefault)),
		CapPercent:     new(uint64(api.ReconciliationCapPercentDefault)),
		ConfirmDelayMs: cmp.Or(r.delay("schedule.confirm", e.Confirm), api.ReconciliationConfirmDefaultMs)}
	if e.Repair {
		r.excludes("schedule.repair", "schedule.mode")
		o.Mode = api.ReconciliationRewrite
	}

	if e.Cap != nil {
		*o.Cap = r.count("schedule.cap", *e.Cap, countMax)
		*o.CapPercent = 0
	}
	if e.CapPercent != nil {
		*o.CapPercent = r.count("schedule.cap_percent", *e.CapPercent, 100)
	}

	if len(e.From)+len(e.To) > 0 {
		r.require(!slices.Equal(e.From, e.To), "schedule.to", "must differ from the first key, because the range ends before it")
		o.Range = &api.ReconciliationRange{From: keyParts(e.From), To: keyParts(e.To)}
		r.require(!IsHidden(o.Range), "schedule", "has a hidden range; export the file with a token that may operate the cache")
	}
	if steps := math.Round(e.Sample * sampleSteps); e.Sample != 0 && steps != sampleSteps {
		r.require(steps >= 1 && steps < sampleSteps, "schedule.sample", "must be between 0.000001 and 1")
		o.Sample = steps / sampleSteps
	}

	modes := []string{api.ReconciliationDryRun, api.ReconciliationInvalidate, api.ReconciliationRewrite}
	comparesAll := o.Range == nil && o.Sample == 0
	r.require(slices.Contains(modes, o.Mode), "schedule.mode", "must be one of %s", strings.Join(modes, ", "))
	r.require(!o.FillMissing || o.Mode == api.ReconciliationRewrite, "schedule.fill_missing", "needs repair: true")
	r.require(!o.Orphans || comparesAll, "schedule.orphans", "cannot stand beside from, to or sample")
	return o
}

func (r *reading) count(name string, n, limit int64) uint64 {
	r.require(n >= 0 && n <= limit, name, "must be between 0 and %d", limit)
	return uint64(n)
}

func (r *reading) delay(name string, d time.Duration) uint64 {
	r.require(d >= 0 && d.Milliseconds() <= api.WaitMaxMs, name, "must be between 0 and %s", durationText(api.WaitMaxMs))
	return uint64(d.Milliseconds())
}

// IsHidden reports whether the cluster has hidden the keys of a range from a token that may only read. The range may be nil.
func IsHidden(r *api.ReconciliationRange) bool {
	hidden := keyParts([]string{text.Hidden})[0]
	return r != nil && slices.ContainsFunc(slices.Concat(r.From, r.To), func(part json.RawMessage) bool { return slices.Equal(part, hidden) })
}

func keyParts(texts []string) (parts []json.RawMessage) {
	for _, written := range texts {
		part, _ := json.Marshal(written) // it cannot fail for a text
		parts = append(parts, part)
	}
	return parts
}

// ScheduleText describes a schedule that has its defaults filled in. Equal schedules have the same text.
func ScheduleText(s api.PutSchedule) string { return settingText(scheduleSettings(s)) }

// scheduleSettings returns a schedule as an entry has it. It always has the mode, because the default repairs nothing.
func scheduleSettings(s api.PutSchedule) map[string]any {
	out := map[string]any{"cron": s.Cron, "mode": s.Mode}
	set := func(name string, differs bool, value any) {
		if differs {
			out[name] = value
		}
	}

	set("zone", s.Zone != "", s.Zone)
	set("jitter", s.JitterMs != 0, durationText(int64(s.JitterMs)))
	set("sample", s.Sample != 0, s.Sample)
	set("orphans", s.Orphans, true)
	set("fill_missing", s.FillMissing, true)
	set("confirm", s.ConfirmDelayMs != api.ReconciliationConfirmDefaultMs, durationText(int64(s.ConfirmDelayMs)))
	set("rate", s.Rate != 0, s.Rate)

	if *s.Cap != api.ReconciliationCapDefault || *s.CapPercent != api.ReconciliationCapPercentDefault {
		out["cap"] = *s.Cap
		set("cap_percent", *s.CapPercent != 0, *s.CapPercent)
	}
	if s.Window != nil {
		out["window"] = s.Window.From + "-" + s.Window.To
	}
	if s.Range != nil {
		set("from", len(s.Range.From) > 0, s.Range.From)
		set("to", len(s.Range.To) > 0, s.Range.To)
	}
	return out
}
