package cronquiesce

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestSchedule_IsDueOnceWhenClocksChange(t *testing.T) {
	for name, c := range map[string]struct {
		spec  string
		times string // in UTC: the start, and the next runs
	}{
		"back in Berlin":      {"Europe/Berlin 0 30 2 * * *", "2026-10-23T12:00 2026-10-24T00:30 2026-10-25T00:30 2026-10-26T01:30"},
		"back in New York":    {"America/New_York 0 30 1 * * *", "2026-10-31T12:00 2026-11-01T05:30 2026-11-02T06:30"},
		"back at midnight":    {"America/Havana @daily", "2026-10-31T12:00 2026-11-01T04:00 2026-11-02T05:00"},
		"back by 30 minutes":  {"Australia/Lord_Howe 0 45 1 * * *", "2026-04-04T00:00 2026-04-04T14:45 2026-04-05T15:15"},
		"just after back":     {"Europe/Berlin 0 0 3 * * *", "2026-10-24T12:00 2026-10-25T02:00 2026-10-26T02:00"},
		"forward in Berlin":   {"Europe/Berlin 0 30 2 * * *", "2026-03-27T12:00 2026-03-28T01:30 2026-03-29T01:00 2026-03-30T00:30"},
		"forward in New York": {"America/New_York 0 30 2 * * *", "2026-03-07T12:00 2026-03-08T07:00 2026-03-09T06:30"},
		"forward at midnight": {"America/Santiago @daily", "2026-09-05T12:00 2026-09-06T04:00 2026-09-07T03:00"},
		"several skipped":     {"Europe/Berlin 0 0,30 2,3 * * *", "2026-03-28T12:00 2026-03-29T01:00 2026-03-29T01:30 2026-03-30T00:00"},
		"hourly, back":        {"Europe/Berlin 0 30 * * * *", "2026-10-25T00:00 2026-10-25T00:30 2026-10-25T01:30 2026-10-25T02:30"},
		"hourly, forward":     {"Europe/Berlin 0 30 * * * *", "2026-03-29T00:00 2026-03-29T00:30 2026-03-29T01:30 2026-03-29T02:30"},
		"the local weekday":   {"Pacific/Auckland 0 0 1 * * MON", "2028-12-20T00:00 2028-12-24T12:00 2028-12-31T12:00 2029-01-07T12:00"},
		"without changes":     {"UTC 0 30 2 * * *", "2026-10-24T12:00 2026-10-25T02:30 2026-10-26T02:30"},
	} {
		t.Run(name, func(t *testing.T) {
			schedule, err := parseSchedule("CRON_TZ=" + c.spec)
			if err != nil {
				t.Fatal(err)
			}
			var times []time.Time
			for text := range strings.FieldsSeq(c.times) {
				at, err := time.Parse("2006-01-02T15:04", text)
				if err != nil {
					t.Fatal(err)
				}
				times = append(times, at)
			}

			// All instances must agree on the next run, whenever they start.
			for i, want := range times[1:] {
				for start := times[i]; start.Before(want); start = start.Add(5 * time.Minute) {
					if got := schedule.Next(start); !got.Equal(want) {
						t.Fatalf("after %s, the next run is at %s, want %s", start, got.UTC(), want)
					}
				}
			}
		})
	}
}

func TestSchedule_IsRefusedWithItsCause(t *testing.T) {
	for spec, want := range map[string]string{
		"@every 5s": "fixed times", "30 2 * * *": "six fields", "": "six fields", "CRON_TZ=UTC": "only a zone", "0 0 0 30 2 *": "never due",
		"CRON_TZ=Mars/Olympus @daily": "Mars/Olympus",
	} {
		if _, err := parseSchedule(spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gets the error %v, want one with %q", spec, err, want)
		}
	}
}
