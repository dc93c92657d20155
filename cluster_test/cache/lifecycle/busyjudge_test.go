package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// The judge of a busy table notes the table's present state, asks the barrier, and reads Redis at once. After a true barrier, each key
// must show that state or a later one. It waits for no repeat and no spot check. After a false barrier, it only requires that no value
// has the excluded column, whose values are the only negative ones.

func (b *busyTable) judgeOnce() {
	_, deploy := b.coverage()
	first := len(b.history()) - 1
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Second)
	defer cancel()
	behind := b.client.Barrier(ctx, b.table)
	values := b.values()
	allowed := b.history()[first:]
	since, _ := b.coverage()
	maps.DeleteFunc(since, func(_ string, from int) bool { return from > deploy })

	wrong := leakedSecret(values)
	if behind == nil && wrong == "" {
		wrong = b.oldKey(values, allowed, since)
	}
	b.locked(func() {
		b.behind = behind
		if behind == nil {
			b.passed++
		}
		if wrong != "" && !b.wrong {
			b.wrong = true
			b.t.Errorf("%s: %s\n  events: %q", silentlyWrong, wrong, b.events)
		}
	})
}

func (b *busyTable) values() map[string]string {
	keys := append(b.keys(), "so that MGET has an argument")
	held, err := services.GoRedis(b.redis).MGet(b.t.Context(), keys...).Result()
	if err != nil {
		b.t.Fatal(err)
	}
	values := map[string]string{}
	for i, value := range held {
		if text, exists := value.(string); exists && !bystanders.Is(keys[i]) {
			values[keys[i]] = text
		}
	}
	return values
}

func leakedSecret(values map[string]string) string {
	for key, value := range values {
		if strings.Contains(key+value, ":-") {
			return fmt.Sprintf("%s is %s, which has the excluded column", key, value)
		}
	}
	return ""
}

// oldKey describes a key that shows none of the allowed states, or returns "".
func (b *busyTable) oldKey(values map[string]string, allowed [][]busyRow, since map[string]int) string {
	for key, value := range values {
		column, part, _ := strings.Cut(strings.TrimPrefix(key, b.table+":"), ":")
		held := b.decode(value)
		covers := func(name string) bool { return since[name] != 0 && since[name] <= held.Deploy }
		shows := func(names ...string) bool {
			return slices.ContainsFunc(allowed, func(state []busyRow) bool { return agree(held.Rows, rowsWith(state, column, part), names) })
		}
		isCurrent := shows("id", "n", "cat", "owner", "slug") && (!covers("parent") || shows("parent"))
		if covers(column) && !isCurrent {
			return fmt.Sprintf("after a true barrier, %s is %q, and the table had %v", key, value, rowsWith(allowed[0], column, part))
		}
	}
	return b.missingKey(values, allowed, since)
}

// missingKey describes a key that Quiesce should have written in all allowed states, or returns "".
func (b *busyTable) missingKey(values map[string]string, allowed [][]busyRow, since map[string]int) string {
	for _, column := range keyColumns {
		for _, row := range allowed[0] {
			key := b.keyOf(column, row[column])
			lacksRow := func(state []busyRow) bool { return len(rowsWith(state, column, row[column])) == 0 }
			if !b.adopted && since[column] != 0 && values[key] == "" && !slices.ContainsFunc(allowed, lacksRow) {
				return "after a true barrier, " + key + " is missing"
			}
		}
	}
	return ""
}

// agree compares some columns, as far as the cached rows have them.
func agree(cached, rows []busyRow, names []string) bool {
	return slices.EqualFunc(cached, rows, func(have, want busyRow) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return have[name] != "" && have[name] != want[name] })
	})
}

func (b *busyTable) decode(value string) (held loaded) {
	var written struct {
		ID, N, Cat json.Number
		Slug       string
		Parent     struct{ N json.Number }
	}
	var err error
	if b.adopted {
		err = json.Unmarshal([]byte(strings.TrimPrefix(value, opaqueMark)), &held)
	} else {
		err = json.Unmarshal([]byte(value), &written)
		held.Deploy = math.MaxInt
		held.Rows = []busyRow{{"id": string(written.ID), "n": string(written.N), "cat": string(written.Cat), "slug": written.Slug,
			"parent": string(written.Parent.N)}}
	}
	if err != nil {
		b.t.Fatalf("the value %q: %v", value, err)
	}
	return held
}

// awaitRecovery waits until some more barriers have been true. It runs the commands that the status prints. An adopted cache must heal without
// them, except that they may shorten the pause between frequent repairs, and that it may ask about keys without a row.
func (b *busyTable) awaitRecovery() (outcome string) {
	const enough = 5
	var goal int
	b.locked(func() { goal = b.passed + enough })
	outcome = healed
	for began := time.Now(); time.Since(began) < caseMax; <-time.After(time.Second) {
		var done, wrong, isBehind bool
		b.locked(func() { done, wrong, isBehind = b.passed >= goal, b.wrong, b.behind != nil })
		switch {
		case wrong:
			return silentlyWrong
		case done:
			return outcome
		case !isBehind:
			continue
		}
		cache := b.status()
		if b.adopted && cache.Reason == api.CacheAwaitsApproval {
			b.answer(cache)
			outcome = reported
			continue
		}
		needsPerson := cache.State == api.CacheDifferent || cache.Reason == api.CacheChangesMissed
		if cache.Next != "" && (cache.Reason == api.CacheRepairPostponed || needsPerson && !b.adopted) {
			b.note(cache.Next)
			if out, code := b.shell(b.t, cache.Next); code != 0 && code != exitDifferent {
				b.t.Logf("$ %s\n%s", cache.Next, out)
			}
			outcome = reported
		}
	}
	b.t.Errorf("%s: %+v\n  events: %q", stuck, b.status(), b.events)
	return stuck
}
