package rediscache

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestRoom_IsKeptIfMemoryUsageIsRefused(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(key string, token uint64, value string) Guarded{
		"strings": func(key string, token uint64, value string) Guarded { return sole(set(key, token, value)) },
		"hashes":  func(key string, token uint64, value string) Guarded { return sole(hash(key, token, text("a", value))) },
	} {
		for how, options := range map[string][]string{
			"renamed": {"--rename-command", "MEMORY", "HIDDEN"},
			"denied":  {"--user", "default", "on", "nopass", "~*", "+@all", "-memory", "-strlen"},
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				s, requireSessions := crowded(t, "allkeys-lru", options...)
				target := leader(t, s, nil)
				flood(t, target, 500, func(key string) Guarded { return write(key, 7, "small") })
				flood(t, target, 500, func(key string) Guarded { return write(key, 8, strings.Repeat("v", 20_000)) })
				requireSessions()
			})
		}
	}
}

// renamedInfo sends INFO under the name HIDDEN, which scripts do not know.
type renamedInfo struct{}

func (renamedInfo) DialHook(next redis.DialHook) redis.DialHook { return next }

func (renamedInfo) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (renamedInfo) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		for _, command := range commands {
			if command.Name() == "info" {
				command.Args()[0] = "HIDDEN"
			}
		}
		return next(ctx, commands)
	}
}

// withoutInfoInScripts is crowded for a server that answers INFO only outside of scripts.
func withoutInfoInScripts(t *testing.T) (target *redisTarget, requireSessions func()) {
	s, requireSessions := crowded(t, "allkeys-lru", "--rename-command", "INFO", "HIDDEN")
	target = leader(t, s, nil)
	l, err := target.fleet.layout(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l.nodes[0].client.AddHook(renamedInfo{})
	return target, requireSessions
}

// All batches begin while the server has room, and each has several calls.
func TestRoom_IsKeptIfInfoIsRefusedInScripts(t *testing.T) {
	t.Parallel()
	target, requireSessions := withoutInfoInScripts(t)
	var batches []Batch
	for range 3 {
		batch := beginInEpoch(t, target, 7)
		defer batch.Close()
		batches = append(batches, batch)
	}
	for n, batch := range batches {
		var writes []Guarded
		for i := range 400 {
			writes = append(writes, sole(set(fmt.Sprint("row:", n, ":", i), 7, strings.Repeat("v", 20_000))))
		}
		apply(t, batch, writes...)
	}
	requireSessions()
	if outcomes := applyAlone(t, target, sole(set("row:0:0", 8, "small"))); outcomes[0] == OutcomeNoRoom {
		t.Error("a later batch has no room for a smaller value")
	}
}

func TestMarker_NeedsTheSameRunIfInfoIsRefusedInScripts(t *testing.T) {
	t.Parallel()
	target, _ := withoutInfoInScripts(t)
	id, err := target.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	marker := Marker{Key: markerPrefix + "test", Addr: id.Servers[0].Addr}
	former := Identity{Servers: []Server{{Addr: marker.Addr, RunID: "a former run"}}}
	if swapped, err := target.SwapMarker(t.Context(), former, marker, "1"); swapped || err != nil {
		t.Fatalf("for a former run, the swap returns %v and %v", swapped, err)
	}
	if swapped, err := target.SwapMarker(t.Context(), id, marker, "1"); !swapped || err != nil {
		t.Errorf("for the present run, the swap returns %v and %v", swapped, err)
	}
}
