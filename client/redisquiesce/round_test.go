package redisquiesce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

const roundTrip = 20 * time.Millisecond

// distantRedis is a hook that answers instead of a server. It reads its value when a command is sent, and answers a round trip later.
// A pipeline with the key "hangs" gets no answer.
type distantRedis struct {
	mu        sync.Mutex
	value     string
	pipelines []string // the keys of each
}

func (*distantRedis) DialHook(next redis.DialHook) redis.DialHook { return next }

func (d *distantRedis) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error { return d.answer(ctx, []redis.Cmder{command}) }
}

func (d *distantRedis) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return d.answer
}

func (d *distantRedis) answer(ctx context.Context, commands []redis.Cmder) error {
	var keys []string
	d.mu.Lock()
	for _, command := range commands {
		keys = append(keys, fmt.Sprint(command.Args()[1]))
		command.(*redis.StringCmd).SetVal(d.value)
	}
	d.pipelines = append(d.pipelines, strings.Join(keys, " "))
	d.mu.Unlock()

	if slices.Contains(keys, "hangs") {
		<-ctx.Done()
		return ctx.Err()
	}
	time.Sleep(roundTrip)
	return nil
}

func (d *distantRedis) set(value string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.value = value
}

// roundsRig has a Cache with InMemory under a clock that only sleeping advances.
type roundsRig struct {
	*testing.T
	*distantRedis
	cache   *Cache
	readers sync.WaitGroup
}

func withRounds(t *testing.T, test func(*roundsRig)) {
	t.Parallel()
	server := &distantRedis{value: "old"}
	rdb := redis.NewClient(&redis.Options{})
	defer rdb.Close()
	rdb.AddHook(server)

	synctest.Test(t, func(t *testing.T) {
		cache, err := NewCache(rdb, InMemory(1<<20))
		if err != nil {
			t.Fatal(err)
		}
		defer cache.Close()
		r := &roundsRig{T: t, distantRedis: server, cache: cache}
		defer r.readers.Wait()
		test(r)
	})
}

// begin starts a reader, and returns when it waits. Its first answer must have a value or an error, and come within a time.
func (r *roundsRig) begin(want string, wantErr error, within time.Duration, places ...place) {
	r.readers.Go(func() {
		began := time.Now()
		a := r.cache.read(r.Context(), &lookup{}, places)[0]
		if took := time.Since(began); string(a.value) != want || !errors.Is(a.err, wantErr) || took > within {
			r.Errorf("%v: got %q and %v after %s, want %q and %v within %s", places, a.value, a.err, took, want, wantErr, within)
		}
	})
	synctest.Wait()
}

func (r *roundsRig) wantPipelines(want ...string) {
	r.Helper()
	r.readers.Wait()
	if !slices.Equal(r.pipelines, want) {
		r.Errorf("the pipelines are %q, want %q", r.pipelines, want)
	}
}

func TestRound_ServesOnlyTheCallsFromBeforeItWasSent(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		r.begin("old", nil, roundTrip, place{key: "a"})
		r.readers.Wait()

		r.begin("old", nil, roundTrip, place{key: "a"})
		r.set("new")
		for _, key := range []string{"a", "b", "a"} {
			r.begin("new", nil, gatherFor+roundTrip, place{key: key})
		}
		r.wantPipelines("a", "a", "a b")
	})
}

func TestRound_BurstFetchesAValueThatMayBeLargeTwiceAndHoldsUpNoOtherKey(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		for range 300 {
			r.begin("old", nil, 2*roundTrip, place{key: "page"})
			time.Sleep(50 * time.Microsecond)
		}
		r.begin("old", nil, roundTrip, place{key: "other"})
		r.wantPipelines("page", "other", "page")
	})
}

func TestRound_ThatHangsHoldsUpOnlyItsOwnReadersAndNoneForLonger(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		r.begin("", errSlow, answerDefault, place{key: "hangs"})
		r.begin("old", nil, gatherFor+roundTrip, place{key: "a"})
		r.begin("", errSlow, answerDefault, place{key: "hangs"})
		r.readers.Wait()

		if len(r.cache.lane.large) > 0 || r.cache.lane.latest != nil {
			r.Errorf("the lane still has the rounds %v and %v, want none", r.cache.lane.large, r.cache.lane.latest)
		}
	})
}

func TestRound_LeavesMostOfThePoolToTheApplication(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		const poolOfTwoProcessors = 20
		r.begin("old", nil, roundTrip, place{key: "a"}) // now the value is known to be small
		r.readers.Wait()

		mostOpen := 0
		for range 400 {
			r.begin("old", nil, roundTrip*3/2, place{key: "a"})
			r.cache.lane.mu.Lock()
			mostOpen = max(mostOpen, r.cache.lane.open)
			r.cache.lane.mu.Unlock()
			time.Sleep(gatherFor)
		}
		if mostOpen > poolOfTwoProcessors/2 {
			r.Errorf("%d rounds were open at once, want at most %d", mostOpen, poolOfTwoProcessors/2)
		}
	})
}

func TestRound_IsSharedByCallersWithManyKeys(t *testing.T) {
	for _, keys := range []int{100, 101, 300, FetchKeysMax} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			withRounds(t, func(r *roundsRig) {
				const callers = 30
				places := make([]place, keys+callers)
				for i := range places {
					places[i].key = fmt.Sprint(i)
				}
				r.begin("old", nil, time.Second, places...) // now the values are known to be small
				r.readers.Wait()
				r.pipelines = nil

				for first := range callers { // their lists only overlap
					r.begin("old", nil, gatherFor+roundTrip, places[first:first+keys]...)
				}
				r.readers.Wait()
				if sent := len(strings.Fields(strings.Join(r.pipelines, " "))); len(r.pipelines) != 2 || sent > 2*len(places) {
					r.Errorf("%d callers have sent %d commands in %d pipelines, want each key at most once in each of 2", callers, sent, len(r.pipelines))
				}
			})
		})
	}
}

// A round takes a further caller while it has at most pipelineMax such values. So two of these callers share one, and a third does not fit.
func TestRound_TakesFewValuesOfUnknownSize(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		const callers = 10
		for caller := range callers {
			places := make([]place, pipelineMax)
			for i := range places {
				places[i].key = fmt.Sprint(caller, ":", i)
			}
			r.begin("old", nil, time.Second, places...)
		}
		r.readers.Wait()

		sent, largest := 0, 0
		for _, pipeline := range r.pipelines {
			keys := len(strings.Fields(pipeline))
			sent += keys
			largest = max(largest, keys)
		}
		if sent != callers*pipelineMax {
			r.Errorf("the pipelines have %d keys together, want %d", sent, callers*pipelineMax)
		}
		if largest != 2*pipelineMax {
			r.Errorf("the largest pipeline has %d keys, want %d", largest, 2*pipelineMax)
		}
	})
}

func TestRound_ReadsNoPlaceBeforeTheFieldThatItFollows(t *testing.T) {
	withRounds(t, func(r *roundsRig) {
		r.begin("old", nil, roundTrip, place{key: "first"})
		r.begin("old", nil, 2*roundTrip, place{key: "value"})
		r.begin("old", nil, 2*roundTrip, place{key: "guard", field: "f"}, place{key: "value"})
		r.wantPipelines("first", "value guard value")
	})
}

func TestPipelines_HoldManySmallPlacesAndFewOthers(t *testing.T) {
	for of, want := range map[size]int{sizeSmall: 1, sizeUnknown: 10, sizeLarge: 10} {
		places := slices.Repeat([]place{{size: of}}, 1000)
		if parts := pipelines(places); len(parts) != want || len(slices.Concat(parts...)) != len(places) {
			t.Errorf("1,000 places of size %d take %d pipelines, want %d", of, len(parts), want)
		}
	}
}

// tenantPrefixes is a hook that puts the tenant of a context before the key of a command, and answers with that key a round trip later.
type tenantPrefixes struct{ distantRedis }

type tenantKey struct{}

func (*tenantPrefixes) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		command.Args()[1] = fmt.Sprint(ctx.Value(tenantKey{}), ":", command.Args()[1])
		command.(*redis.StringCmd).SetVal(command.Args()[1].(string))
		time.Sleep(roundTrip)
		return nil
	}
}

func TestRound_ServesNobodyIfAHookRenamesItsKeys(t *testing.T) {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{})
	defer rdb.Close()
	rdb.AddHook(&tenantPrefixes{})

	synctest.Test(t, func(t *testing.T) {
		cache, err := NewCache(rdb, InMemory(1<<20))
		if err != nil {
			t.Fatal(err)
		}
		defer cache.Close()

		var readers sync.WaitGroup
		for _, tenant := range []string{"acme", "globex", "initech"} {
			readers.Go(func() {
				got := cache.read(context.WithValue(t.Context(), tenantKey{}, tenant), &lookup{}, []place{{key: "a"}})[0]
				if string(got.value) != tenant+":a" {
					t.Errorf("%s got the value of %q: %v", tenant, got.value, got.err)
				}
			})
			synctest.Wait()
		}
		readers.Wait()
	})
}
