package releases

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// The SDKs of these releases filled the keys large:1 and large_outer:1 twice, and the recordings have each first value under former:KEY.
// Both fills have the same type. Those of d2ee4c14 differ only in the number of their headers, and the later ones have ids too.
func TestInMemory_TellsTheFillsOfAReleaseApartByTheirHeaders(t *testing.T) {
	t.Parallel()
	for _, recorded := range []string{
		"d2ee4c14/large", "d2ee4c14/large_outer", "a12df790/large", "a12df790/large_outer", "529e82a8/large", "529e82a8/large_outer",
		"d5a4366d/large", "d5a4366d/large_outer", "630e1642/large", "630e1642/large_outer",
	} {
		t.Run(recorded, func(t *testing.T) {
			t.Parallel()
			commit, name, _ := strings.Cut(recorded, "/")
			server := services.OwnRedis(t)
			fillRedisAsRecorded(t, commit, server)
			cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.AnswerWithin(time.Minute), redisquiesce.InMemory(1<<20))
			must(t, err)
			defer cache.Close()

			load := func(context.Context, int) (string, error) { return "", errLoaded }
			typed, err := redisquiesce.NewTyped(cache, name+":{id}", time.Hour, load, redisquiesce.CheckShare(0))
			must(t, err)
			reads := func(word string) {
				t.Helper()
				if got, err := typed.Get(t.Context(), 1); err != nil || got != strings.Repeat(word, 200) {
					t.Fatalf("got %.20q and the error %v, want 200 times %q", got, err, word)
				}
			}

			key := name + ":1"
			server.Do("RENAME", key, "later")
			server.Do("RENAME", "former:"+key, key)
			reads("first ")

			harness.Until(t, "a read fetches only the header", func() bool {
				server.Do("CONFIG", "RESETSTAT")
				reads("first ")
				commands := services.GoRedis(server).Info(t.Context(), "commandstats").Val()
				return strings.Contains(commands, "cmdstat_getrange:") && !strings.Contains(commands, "cmdstat_get:")
			})

			server.Do("RENAME", "later", key)
			reads("later ")
		})
	}
}
