// Reader is an instance that reads a typed cache at a steady rate, and counts what that costs. It builds with earlier SDKs too.
//
// It reads each key until it is warm, prints "warm", and waits for SIGUSR1. It then reads for a while, and prints its counts as JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
)

const (
	poolSize  = 10
	queryTime = 2 * time.Millisecond
	callTime  = 3 * time.Second
	heldAfter = 250 * time.Millisecond // a call that takes longer was held up
)

var (
	addrs      = flag.String("redis", "", "the address of Redis, or several of a Redis Cluster")
	keys       = flag.Int("keys", 1, "the number of keys")
	many       = flag.Bool("many", false, "read all keys in each call, instead of a random one")
	valueBytes = flag.Int("bytes", 200, "the size of a value")
	memory     = flag.Int64("memory", 0, "the argument of InMemory")
	maxStale   = flag.Duration("max-stale", 5*time.Second, "the argument of MaxStale")
	rate       = flag.Int("rate", 100, "calls a second")
	duration   = flag.Duration("for", 4*time.Second, "how long to read")
)

var loads, failed, held atomic.Int64

func main() {
	flag.Parse()
	start := make(chan os.Signal, 1)
	signal.Notify(start, syscall.SIGUSR1)

	rdb := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: strings.Split(*addrs, ","), PoolSize: poolSize})
	cache, err := redisquiesce.NewCache(rdb, redisquiesce.InMemory(*memory))
	check(err)
	rows, err := redisquiesce.NewTyped(cache, "row:{id}", time.Hour, load, redisquiesce.MaxStale(*maxStale), redisquiesce.CheckShare(0))
	check(err)

	// These reads load each value, copy it, and find it unchanged after more than a second.
	all := rand.Perm(*keys)
	for _, pause := range []time.Duration{0, 0, 1100 * time.Millisecond} {
		time.Sleep(pause)
		_, err := rows.GetMany(context.Background(), all, nil)
		check(err)
	}
	warmLoads := loads.Swap(0)
	fmt.Println("warm")
	<-start

	var calls sync.WaitGroup
	began := time.Now()
	total := int(duration.Seconds() * float64(*rate))
	for i := range total {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(*rate))))
		calls.Go(func() { call(rows, all) })
	}
	calls.Wait()

	counts := map[string]int64{"Calls": int64(total), "WarmLoads": warmLoads, "Loads": loads.Load(), "Failed": failed.Load(), "Held": held.Load()}
	check(json.NewEncoder(os.Stdout).Encode(counts))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func load(context.Context, int) (string, error) {
	loads.Add(1)
	time.Sleep(queryTime)
	return strings.Repeat("x", *valueBytes), nil
}

func call(rows *redisquiesce.Typed[int, string], all []int) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()

	var err error
	if *many {
		_, err = rows.GetMany(ctx, all, nil)
	} else {
		_, err = rows.Get(ctx, rand.N(*keys))
	}

	if err != nil {
		failed.Add(1)
	}
	if time.Since(began) > heldAfter {
		held.Add(1)
	}
}
