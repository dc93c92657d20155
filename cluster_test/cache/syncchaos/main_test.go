package syncchaos_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/aging"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/reader"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Environment variables of the long run, and the duration of the short one.
const (
	durationVariable = "QUIESCE_SYNCCHAOS_DURATION"
	seedVariable     = "QUIESCE_SYNCCHAOS_SEED"
	shortRun         = 20 * time.Second
)

// last is the report of the long run. TestMain prints it as the last line of the output.
var last syncchaos.Report

func TestMain(m *testing.M) {
	if os.Getenv(syncchaos.EnvRole) != "" {
		os.Exit(writer.Main())
	}
	if os.Getenv(reader.EnvRole) != "" {
		os.Exit(reader.Main())
	}
	if os.Getenv(aging.EnvDSN) != "" {
		aging.Main()
	}
	code := harness.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	if os.Getenv(durationVariable) != "" {
		last.OK = last.OK && code == 0
		fmt.Println(last.Line())
	}
	os.Exit(code)
}

// For a long run of any duration, use make chaos-sync.
func TestSyncChaos_ShortRunLosesNothingAndInventsNothing(t *testing.T) {
	tier.Full(t)
	if os.Getenv(durationVariable) != "" {
		t.Skip("the long run does the same")
	}
	t.Parallel()
	syncchaos.Run(t, options(t, rand.Uint64N(1<<32), shortRun))
}

func TestSyncChaos_NoReadIsOlderThanTheBound(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	syncchaos.RunAges(t, options(t, tier.Seed(), shortRun))
}

func TestSyncChaos_LongRun(t *testing.T) {
	tier.Long(t)
	text := os.Getenv(durationVariable)
	if text == "" {
		t.Skip("make chaos-sync runs it")
	}
	duration, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	seed := rand.Uint64N(1 << 32)
	if text := os.Getenv(seedVariable); text != "" {
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	fmt.Printf("seed %d, for %s: make chaos-sync DURATION=%s SEED=%d\n", seed, duration, duration, seed)
	last.Seed = seed
	var ages syncchaos.Ages
	t.Run("ages", func(t *testing.T) { ages = syncchaos.RunAges(t, options(t, seed, duration)) })
	t.Run("deliveries", func(t *testing.T) { last = syncchaos.Run(t, options(t, seed, duration)) })
	last.Ages = ages
	t.Run("redis-cluster", func(t *testing.T) { last.RedisCluster = syncchaos.RunOnRedisCluster(t, options(t, seed, duration)) })
}

func options(t *testing.T, seed uint64, duration time.Duration) syncchaos.Options {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return syncchaos.Options{Seed: seed, For: duration, Writer: self,
		Keep: filepath.Join(os.TempDir(), "quiesce-syncchaos", fmt.Sprintf("%d-%d", seed, os.Getpid()))}
}
