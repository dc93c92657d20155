package compare

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func steadyDifference() *Reading {
	return &Reading{revision: 7, began: 1_000, Row: &mapping.Row{}, steady: true, relay: relayDone, changes: changes{remembered: true},
		Result: Result{Verdict: mapping.Stale, Expected: mapping.Sum{Count: 1, Hi: 1}}}
}

func TestSuspect_OnlyAnUnexplainedDifferenceIsOpened(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*Reading)
		want   Outcome
	}{
		"steady and different":            {func(*Reading) {}, opened},
		"row is gone":                     {func(v *Reading) { v.refuted = true }, InFlight},
		"event pending":                   {func(v *Reading) { v.pending = true }, InFlight},
		"relay is paused":                 {func(v *Reading) { v.relay = relayPaused }, InFlight},
		"relay is behind":                 {func(v *Reading) { v.relay = relayBehind }, opened},
		"agrees after all":                {func(v *Reading) { v.Verdict = mapping.Equal }, Dismissed},
		"differs in format":               {func(v *Reading) { v.Verdict = mapping.FormatOnly }, Dismissed},
		"row changed between its reads":   {func(v *Reading) { v.steady = false }, readAgain},
		"agrees with a row that changed":  {func(v *Reading) { v.steady, v.Verdict = false, mapping.Equal }, readAgain},
		"delivered meanwhile":             {func(v *Reading) { v.delivered = true }, readAgain},
		"delivered meanwhile, who knows?": {func(v *Reading) { v.remembered = false }, readAgain},
	} {
		v := steadyDifference()
		test.change(v)
		s := &Suspect{}
		if got := s.judge(v); got != test.want || s.open != (test.want == opened) {
			t.Errorf("%s: outcome %d (open %v), want %d", name, got, s.open, test.want)
		}
	}
}

func TestSuspect_OnlyAStableDifferenceIsConfirmed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*Reading)
		want   Outcome
	}{
		"same as before":            {func(*Reading) {}, Confirmed},
		"another kind of wrong":     {func(v *Reading) { v.Verdict = mapping.Missing }, Confirmed},
		"row is gone":               {func(v *Reading) { v.refuted = true }, InFlight},
		"event pending":             {func(v *Reading) { v.pending = true }, InFlight},
		"relay is paused":           {func(v *Reading) { v.relay = relayPaused }, InFlight},
		"relay is behind":           {func(v *Reading) { v.relay = relayBehind }, awaitsRelay},
		"relay is behind, healed":   {func(v *Reading) { v.relay, v.Verdict = relayBehind, mapping.Equal }, Dismissed},
		"healed":                    {func(v *Reading) { v.Verdict = mapping.Equal }, Dismissed},
		"delivered since":           {func(v *Reading) { v.delivered = true }, opened},
		"who knows what since":      {func(v *Reading) { v.remembered = false }, opened},
		"row changed since":         {func(v *Reading) { v.Expected = mapping.Sum{Count: 1, Hi: 2} }, opened},
		"row changes while we look": {func(v *Reading) { v.steady = false }, opened},
	} {
		s := &Suspect{}
		s.judge(steadyDifference())
		v := steadyDifference()
		v.revision, v.began = 9, 11_000
		test.change(v)
		if got := s.judge(v); got != test.want {
			t.Errorf("%s: outcome %d, want %d", name, got, test.want)
		}
		if test.want != opened {
			continue
		}
		if s.revision != 9 || s.openedAt != 11_000 || s.expected != v.Expected {
			t.Errorf("%s: it was not opened anew: %+v", name, s)
		}
		outcomes := []Outcome{s.judge(v), s.judge(v)}
		if name != "row changed since" && outcomes[1] != InFlight {
			t.Errorf("%s: moving for ever ends in %v, want in flight", name, outcomes)
		}
	}
}
