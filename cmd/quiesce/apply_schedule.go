package main

import (
	"context"
	"net/url"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (c *cli) schedulesByCache(ctx context.Context) (map[string]api.PutSchedule, error) {
	all, _, err := collect(ctx, c, "/v1/schedules", url.Values{}, true,
		func(l *api.Schedules) (*api.Page, *[]api.Schedule) { return &l.Page, &l.Schedules })
	if err != nil {
		return nil, err
	}
	byCache := map[string]api.PutSchedule{}
	for _, s := range all.Schedules {
		byCache[s.Mapping] = s.PutSchedule
	}
	return byCache, nil
}

// planSchedule adds the schedule of an entry to the change of its cache, and checks that the two fit.
func (p *filePlan) planSchedule(c *change, declared *api.PutSchedule) {
	if declared == nil {
		return
	}
	c.schedule = declared
	c.cache.plan.Schedules = false // it replaces the usual one
	spec := c.cache.spec
	needsValues := declared.Mode != api.ReconciliationInvalidate && !declared.Orphans
	if needsValues && !spec.HasValues() {
		p.fault(c.place, usage("Quiesce cannot compare the values of this cache, so its schedule needs mode: invalidate"))
	}
	was := "none"
	if present, exists := p.schedules[c.Name]; exists {
		if appfile.IsHidden(present.Range) && declared.Range != nil { // otherwise such a token would always see a change
			present.Range = declared.Range
			p.say("warning: the range of the schedule of " + c.Name + " is not compared, because this token may not operate that cache")
		}
		was = appfile.ScheduleText(present)
	}
	if is := appfile.ScheduleText(*declared); is != was {
		c.note("schedule", "from "+was+" to "+is)
	}
}

// isUsualSchedule reports whether a new cache gets this schedule by itself.
func isUsualSchedule(s api.PutSchedule, spec mapping.Spec) bool {
	usual := api.PutSchedule{Cron: cacheplan.ScheduleCron, JitterMs: millis(cacheplan.ScheduleJitter),
		Mode: api.ReconciliationRewrite, Rate: cacheplan.ScheduleRate, Orphans: spec.OwnsPrefix, ConfirmDelayMs: api.ReconciliationConfirmDefaultMs,
		Cap: new(uint64(api.ReconciliationCapDefault)), CapPercent: new(uint64(api.ReconciliationCapPercentDefault))}
	return appfile.ScheduleText(s) == appfile.ScheduleText(usual)
}
