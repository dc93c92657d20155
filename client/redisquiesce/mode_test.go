package redisquiesce

import (
	"testing"
	"time"
)

func TestModeOf_SharesAndDetachesOnlyWhatIsSafe(t *testing.T) {
	t.Parallel()
	single, batch := circumstances{keys: 1}, circumstances{keys: 1, hasBatchLoader: true}
	refresh := lookup{outcome: outcomeStale}
	ofGetMany := lookup{request: request{ofGetMany: true}}
	allowsStale := request{allowStale: time.Second}

	for name, c := range map[string]struct {
		first lookup
		circumstances
		want mode
	}{
		"one key":        {lookup{}, single, mode{shared: true}},
		"several keys":   {lookup{}, circumstances{keys: 2}, mode{}},
		"a batch loader": {lookup{}, batch, mode{inline: true}},

		"a key that is never cached": {lookup{request: request{neverCached: true}}, single, mode{alone: true, inline: true}},
		"an impatient caller":        {lookup{}, circumstances{keys: 1, isImpatient: true}, mode{alone: true, inline: true}},
		"an impatient refresh":       {refresh, circumstances{keys: 1, isImpatient: true}, mode{alone: true}},
		"a loader with a slot":       {lookup{}, circumstances{keys: 1, hasSlot: true}, mode{alone: true, inline: true}},
		"a refresh with a slot":      {refresh, circumstances{keys: 1, hasSlot: true}, mode{shared: true}},

		"a batch without Redis":                 {lookup{err: errSlow}, batch, mode{inline: true}},
		"a batch with AllowStale":               {lookup{request: allowsStale}, batch, mode{inline: true}},
		"a batch with AllowStale without Redis": {lookup{request: allowsStale, err: errSlow}, batch, mode{shared: true, inline: true}},

		"GetMany":             {ofGetMany, single, mode{shared: true}},
		"GetMany after Close": {ofGetMany, circumstances{keys: 1, isClosed: true}, mode{shared: true, inline: true}},
		"Get after Close":     {lookup{}, circumstances{keys: 1, isClosed: true}, mode{shared: true}},
	} {
		if got := modeOf(&c.first, c.circumstances); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
