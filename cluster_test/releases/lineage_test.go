package releases

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// recordedValue is a typed value that the SDK of 2d8b1220 stored. Its key is NAME:1, and its value is that name.
type recordedValue struct {
	options   []redisquiesce.TypedOption
	absent    bool
	tooOld    bool     // its lineage names a strict cache, which needs a recent watermark
	dependsOn []string // its tokens, and the keys of its lineage
}

var recordedValues = map[string]recordedValue{
	"plain":     {},
	"unbounded": {}, // its header has no time
	"strict":    {},
	"absent":    {absent: true},
	"versioned": {options: []redisquiesce.TypedOption{redisquiesce.Version("1")}}, // version 2 has a side key
	"coded":     {options: []redisquiesce.TypedOption{upperCaseCodec}},
	"dependent": {
		options:   []redisquiesce.TypedOption{redisquiesce.DependsOn("any:values", "group:{id}:any")},
		dependsOn: []string{"any:values", "group:1:any"},
	},
	"stale": { // it was stored with AllowStale, so it has an envelope without a lineage
		options:   []redisquiesce.TypedOption{redisquiesce.DependsOn("any:values")},
		dependsOn: []string{"any:values"},
	},

	// The loaders of these values have read other caches.
	"outer":        {dependsOn: []string{"dependent:1", "any:values", "group:1:any"}},
	"outermost":    {dependsOn: []string{"outer:1", "dependent:1", "any:values", "group:1:any"}},
	"outer_absent": {dependsOn: []string{"plain:1"}, absent: true},
	"over_strict":  {tooOld: true},
	"over_bytes":   {dependsOn: []string{"bytes:1"}}, // through Fetch
	"partial":      {tooOld: true},                   // it has more leaves than its lineage names, so nothing can show that it is current
}

// valuesRecordedAgain names the values that the SDKs of later releases stored too.
var valuesRecordedAgain = []string{"plain", "absent", "versioned", "coded", "dependent", "outer", "outermost", "outer_absent", "over_bytes"}

var upperCaseCodec = redisquiesce.Codec(
	func(text string) ([]byte, error) { return []byte(strings.ToUpper(text)), nil },
	func(stored []byte) (string, error) { return strings.ToLower(string(stored)), nil })

var errLoaded = errors.New("the stored value was a miss")

func TestTyped_ValuesOfEachFormAreHitsUntilADependencyGoes(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)

	hitsUntilADependencyGoes(t, server, "2d8b1220", slices.Sorted(maps.Keys(recordedValues)))
	hitsUntilADependencyGoes(t, server, "78b3b0cc", valuesRecordedAgain)
	hitsUntilADependencyGoes(t, server, "d2ee4c14", valuesRecordedAgain)
	hitsUntilADependencyGoes(t, server, "a12df790", valuesRecordedAgain)
	hitsUntilADependencyGoes(t, server, "529e82a8", valuesRecordedAgain)
	hitsUntilADependencyGoes(t, server, "d5a4366d", valuesRecordedAgain)
	hitsUntilADependencyGoes(t, server, "630e1642", valuesRecordedAgain)
}

// The loader of over_large:1 has read the later fill of large:1, so its lineage has the id of that fill.
func TestTyped_ValueOverALargeOneIsAHitOnlyWithTheSameFill(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"529e82a8", "d5a4366d", "630e1642"} {
		server := services.OwnRedis(t)
		fillRedisAsRecorded(t, commit, server)

		if got, err := (recordedValue{}).get(t, server, "over_large"); got != "over_large" || err != nil {
			t.Errorf("%s: got %q and the error %v, want a hit", commit, got, err)
		}

		server.Do("RENAME", "former:large:1", "large:1")
		if got, err := (recordedValue{}).get(t, server, "over_large"); !errors.Is(err, errLoaded) {
			t.Errorf("%s, over another fill: got %q and the error %v, want a miss", commit, got, err)
		}
	}
}

func hitsUntilADependencyGoes(t *testing.T, server *services.RedisServer, commit string, names []string) {
	for _, deleted := range []string{"nothing", "any:values", "group:1:any", "dependent:1", "outer:1", "plain:1", "bytes:1", "leaf:0"} {
		server.Do("FLUSHALL")
		fillRedisAsRecorded(t, commit, server)
		server.Do("DEL", deleted)

		for _, name := range names {
			value := recordedValues[name]
			want, wantErr := name, error(nil)
			switch {
			case name == "outermost" && slices.Contains([]string{"78b3b0cc", "a12df790"}, commit):
				want, wantErr = "", errLoaded // its lineage does not name the fill of outer:1, so the next load replaces it
			case value.tooOld, deleted == name+":1", slices.Contains(value.dependsOn, deleted):
				want, wantErr = "", errLoaded
			case value.absent:
				want, wantErr = "", redisquiesce.ErrNotFound
			}

			if got, err := value.get(t, server, name); got != want || !errors.Is(err, wantErr) {
				t.Errorf("%s of %s after deleting %s: got %q and the error %v, want %q and %v", name, commit, deleted, got, err, want, wantErr)
			}
		}
	}
}

// get reads through a cache that is not attached to an instance, so that the age of the recording does not count.
func (v recordedValue) get(t *testing.T, server *services.RedisServer, name string) (string, error) {
	cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.AnswerWithin(time.Minute))
	must(t, err)
	defer cache.Close()

	load := func(context.Context, int) (string, error) { return "", errLoaded }
	options := append(slices.Clone(v.options), redisquiesce.CheckShare(0))
	typed, err := redisquiesce.NewTyped(cache, name+":{id}", time.Hour, load, options...)
	must(t, err)
	return typed.Get(t.Context(), 1)
}
