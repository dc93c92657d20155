package releases

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
)

// packedCache has the data of level 6 that a node of 70544487 stored about an adopted cache.
type packedCache struct {
	repeats    []string // the rows of its repeat batches
	translated bool     // the batches were packed under other key columns
	events     []string // only of a translated backlog; the other caches get events as their single repeats fall due
	surplus    bool     // its values have a column that was dropped
}

// packedCaches has one set of caches. The deliveries of the first three are paused, so their work is unfinished.
var packedCaches = map[string]packedCache{
	"packed":   {repeats: []string{`["1"]`, `["2"]`}},
	"rekeyed":  {repeats: []string{`["1"]`, `["2"]`}, translated: true, events: []string{`["3"]`}},
	"narrowed": {surplus: true},
	"ended":    {}, // its batch has had its last step
	"topics":   {}, // it removes the keys of DependsOn
}

func TestFolder_PackedRepeatsAndBacklogOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "70544487", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			state := stateOf(t, c)
			hasPackedCaches(t, state, prefixInLog, packedCaches)

			// The log also has the reconciliation that settled the need of the snapshot.
			settled := maps.Clone(packedCaches)
			settled["narrowed"] = packedCache{}
			hasPackedCaches(t, state, prefixInSnapshot, settled)
		})
	}
}

func TestBackup_PackedRepeatsAndBacklogOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "70544487")

	servesRecordedState(t, c)
	hasPackedCaches(t, stateOf(t, c), prefixInSnapshot, packedCaches)
}

func hasPackedCaches(t *testing.T, state *fsm.State, prefix string, caches map[string]packedCache) {
	t.Helper()
	for name, want := range caches {
		_, exists := state.Mapping(prefix + name)
		if got := packedCacheOf(state, prefix+name); !exists || !reflect.DeepEqual(got, want) {
			t.Errorf("%s%s: got %+v (exists: %t), want %+v", prefix, name, got, exists, want)
		}
	}
}

func packedCacheOf(state *fsm.State, name string) (cache packedCache) {
	state.RepeatBatches(name, 0, func(batch fsm.RepeatBatch) bool {
		for _, row := range batch.Rows() {
			cache.repeats = append(cache.repeats, row.PK)
		}
		cache.translated = len(batch.KeyParts) > 0
		return true
	})
	slices.Sort(cache.repeats)

	state.Events(fsm.RowRef{Mapping: name}, func(e fsm.Event) bool {
		if e.Mapping == name && cache.translated {
			cache.events = append(cache.events, e.PK)
		}
		return e.Mapping == name
	})

	need, _ := state.NeedOf(name)
	cache.surplus = need.Surplus
	return cache
}

func TestFolder_NodeTakesOverThePackedRepeatsAndTheWatermarksOfARelease(t *testing.T) {
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	fillAsRecorded(t, "70544487", pair.MySQLDSN, cache)
	cache.Do("SET", "late_rekeyed:2", "what a slow reader stored")
	released := watermarkOf(t, cache, "late_topics")
	if released.AsOfMs == 0 || released.SinceMs == 0 || len(released.Keys) != 2 {
		t.Fatalf("got the recorded watermark %+v, want both times and two keys", released)
	}

	c := startOnServers(t, "70544487", pair.MySQLDSN, cache)
	c.Shell().Must(t, "quiesce outbox resume --mapping late_rekeyed")

	harness.Until(t, "the repeats are delivered", func() bool {
		left := packedCacheOf(stateOf(t, c), "late_rekeyed")
		return len(left.repeats) == 0 && cache.Do("EXISTS", "late_rekeyed:2") == int64(0)
	})
	harness.Until(t, "a new watermark of the same revision", func() bool {
		now := watermarkOf(t, cache, "late_topics")
		return now.AsOfMs != 0 && now.AsOfMs != released.AsOfMs && now.Revision == released.Revision
	})
}

// watermarkOf returns the watermark of a cache in a Redis that only one cluster uses.
func watermarkOf(t *testing.T, server *services.RedisServer, cache string) api.Watermark {
	t.Helper()
	fields := services.GoRedis(server).HGetAll(t.Context(), api.WatermarksKey).Val()
	delete(fields, api.UnconfirmedField)
	values := slices.Collect(maps.Values(fields))
	if len(values) != 1 {
		t.Fatalf("got the watermarks %q, want those of one cluster", values)
	}

	var all api.Watermarks
	must(t, json.Unmarshal([]byte(values[0]), &all))
	return all.Caches[cache]
}

func TestTyped_DependentValueOfAReleaseIsAHitUntilItsTokenGoes(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	fillRedisAsRecorded(t, "70544487", server)
	cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.AnswerWithin(time.Minute))
	must(t, err)
	defer cache.Close()

	errMiss := errors.New("the stored value was a miss")
	load := func(context.Context, int) ([]string, error) { return nil, errMiss }
	titles, err := redisquiesce.NewTyped(cache, "late_titles:{category}", time.Hour, load, redisquiesce.CheckShare(0),
		redisquiesce.DependsOn("any:late_topics", "late_category:{category}:any"))
	must(t, err)

	want := []string{"First", "Second"}
	if got, err := titles.Get(t.Context(), 7); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}

	server.Do("DEL", "late_category:7:any")
	if got, err := titles.Get(t.Context(), 7); !errors.Is(err, errMiss) {
		t.Errorf("got %q and the error %v without the token, want a miss", got, err)
	}
}
