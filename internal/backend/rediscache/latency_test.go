package rediscache

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestLatency_IsTheTimeOfARoundTripOrAnError(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	target, err := open(Config{Name: "cache", Addr: server.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	idle, err := target.Latency(t.Context())
	if err != nil || idle <= 0 || idle > 10*time.Second {
		t.Fatalf("idle: %v, %v", idle, err)
	}
	server.Kill()
	if _, err := target.Latency(t.Context()); !errors.Is(err, ErrUnreachable) {
		t.Errorf("a server that is gone: %v", err)
	}
	server.Start()
}

func TestIsSaturated_TellsLoadFromDistance(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	target, err := open(Config{Name: "cache", Addr: harness.Distant(t, server.Addr, 50*time.Millisecond)})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	if target.IsSaturated(t.Context()) {
		t.Error("an idle server counts as saturated")
	}

	const work = `local function now() local t = redis.call('TIME') return t[1] * 1e6 + t[2] end
local ends = now() + ARGV[1]
while now() < ends do end
return 1`
	hog := redis.NewClient(&redis.Options{Addr: server.Addr, ReadTimeout: time.Minute})
	defer hog.Close()
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var commandMicros atomic.Int64
	commandMicros.Store(60_000)
	load.Go(func() {
		for ctx.Err() == nil {
			hog.Eval(ctx, work, nil, commandMicros.Load())
		}
	})
	harness.Until(t, "the busy server counts as saturated", func() bool { return target.IsSaturated(t.Context()) })

	commandMicros.Store(2_000)
	harness.Until(t, "the server that is busy with short commands counts as free", func() bool { return !target.IsSaturated(t.Context()) })

	stop()
	load.Wait()
	if target.IsSaturated(t.Context()) {
		t.Error("the server still counts as saturated after its load has ended")
	}
}

// Each case is one second of a server that may use half a core.
func TestWork_AddsUpAllKindsOfCommandsUnderACPULimit(t *testing.T) {
	t.Parallel()
	for microsOfEach, isSaturated := range map[string]bool{"480000": true, "240000": false} {
		command := "calls=10,usec=" + microsOfEach + ",usec_per_call=1.00,rejected_calls=0,failed_calls=0"
		seconds := workIn(map[string]string{"used_cpu_user_main_thread": "0.4", "used_cpu_sys_main_thread": "0.08",
			"cmdstat_keys": command, "cmdstat_sort": command}).since(work{})
		if (seconds > saturatedShare) != isSaturated {
			t.Errorf("two commands of %s µs each count as %.2f s; want saturated: %t", microsOfEach, seconds, isSaturated)
		}
	}
}

func TestWork_CountsTheCommandsOfAScriptOnce(t *testing.T) {
	t.Parallel()
	const half = "calls=10,usec=500000,usec_per_call=50000.00"
	if seconds := workIn(map[string]string{"cmdstat_evalsha": half, "cmdstat_sort": half}).since(work{}); seconds != 0.5 {
		t.Errorf("got %.2f s, want 0.5", seconds)
	}
}
