package rediscache

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// A marker is a small key that the leader keeps on each primary. Dumps, append-only files and replicas keep the order
// of writes, so its value says up to when a server has ours. It begins like a guard, so that no cleanup removes it, and
// is a hash, so that it needs no command that deliveries do not.
const (
	markerPrefix = "qg:marker:"
	markerField  = "v"
)

// Marker is a marker as it was read.
type Marker struct {
	Key, Value string // Value is "" if the key does not exist
	Addr       string // of the primary that has its slot
}

// SlotMovingError means that a marker cannot be read, because the migration of its slot has begun and not ended.
type SlotMovingError struct {
	Slot  int
	cause error
}

func (e *SlotMovingError) Error() string { return "slot " + strconv.Itoa(e.Slot) + " is being moved" }
func (e *SlotMovingError) Unwrap() error { return e.cause }

// unlessMarkerChanged begins a script that writes only if a marker is as it was read, and the server is the same run. Otherwise a
// server that was restarted in between would be vouched for, although it has lost writes. It takes the marker's key, its value and
// the run. If the server refuses INFO, the script returns runUnknown. An empty run means that the caller has checked it.
const unlessMarkerChanged = `
if ARGV[2] ~= '' then
  local info = redis.pcall('INFO', 'server')
  if type(info) ~= 'string' then return -1 end
  if not string.find(info, ARGV[2], 1, true) then return 0 end
end
if (redis.call('HGET', KEYS[1], '` + markerField + `') or '') ~= ARGV[1] then return 0 end
`

// swapMarker also takes the new value. After the HDEL, a server without free memory accepts HSET.
var swapMarker = newScript(unlessMarkerChanged + `
redis.pcall('HDEL', KEYS[1], 'no such field')
if ARGV[3] == '' then redis.call('UNLINK', unpack(KEYS)) else redis.call('HSET', KEYS[1], '` + markerField + `', ARGV[3]) end
return 1
`)

const runUnknown = int64(-1)

func (t *redisTarget) Markers(ctx context.Context, cluster string, keys []string) ([]Marker, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "read markers", err)
	}

	keys = l.withMarkerOnEach(cluster, keys)
	markers := make([]Marker, len(keys))
	err = atOnce(len(keys), func(i int) error {
		at, err := l.nodeOf(slotOf(keys[i]))
		if err != nil {
			return err
		}

		value, err := l.nodes[at].client.HGet(ctx, keys[i], markerField).Result()
		markers[i] = Marker{Key: keys[i], Value: value, Addr: l.nodes[at].addr}
		if errors.Is(err, redis.Nil) {
			return nil
		}
		if _, moving := redis.IsAskError(err); moving {
			return &SlotMovingError{Slot: int(slotOf(keys[i])), cause: err}
		}
		return err
	})
	if err == nil {
		return markers, nil
	}

	if err = t.fail(ctx, "read markers", err); !errors.Is(err, ErrDenied) {
		t.fleet.recheck(l)
	}
	return nil, err
}

// markerTagsMax is a number of tags among which each slot occurs.
const markerTagsMax = 1 << 18

func (l *layout) withMarkerOnEach(cluster string, keys []string) []string {
	keys, has := slices.Clone(keys), map[int]bool{}
	first := func(key string) bool {
		at, err := l.nodeOf(slotOf(key))
		if err != nil || has[at] {
			return false
		}
		has[at] = true
		return true
	}

	for _, key := range keys {
		first(key)
	}
	for tag := 0; len(has) < len(l.nodes) && tag < markerTagsMax; tag++ {
		if key := markerPrefix + "{" + strconv.Itoa(tag) + "}" + cluster; first(key) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (t *redisTarget) SwapMarker(ctx context.Context, id Identity, m Marker, value string) (bool, error) {
	call := markerCall{script: swapMarker, marker: m, args: []any{value}}
	if key := t.epochKey(); key != "" && value == "" {
		call.keys = []string{key}
	}
	answer, err := t.runAtMarker(ctx, id, call)
	if err != nil {
		return false, t.fail(ctx, "write marker", err)
	}
	return answer == int64(1), nil
}

// markerCall is the call of a script that begins with unlessMarkerChanged, with its further keys and arguments.
type markerCall struct {
	script script
	marker Marker
	keys   []string
	args   []any
}

// send loads the script only if the server lacks it.
func (c markerCall) send(ctx context.Context, server redis.Scripter, runID string) (any, error) {
	keys := append([]string{c.marker.Key}, c.keys...)
	args := append([]any{c.marker.Value, runID}, c.args...)
	answer, err := server.EvalSha(ctx, c.script.sha, keys, args...).Result()
	if !redis.HasErrorPrefix(err, "NOSCRIPT") {
		return answer, err
	}
	if err := server.ScriptLoad(ctx, c.script.source).Err(); err != nil {
		return nil, err
	}
	return server.EvalSha(ctx, c.script.sha, keys, args...).Result()
}

// runAtMarker sends a call to the server of its marker. The answer is nil if that server is no longer a part of the identity.
func (t *redisTarget) runAtMarker(ctx context.Context, id Identity, call markerCall) (any, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(l.nodes, func(n *node) bool { return n.addr == call.marker.Addr })
	server, known := id.At(call.marker.Addr)
	if at < 0 || !known {
		return nil, nil
	}
	answer, err := call.send(ctx, l.nodes[at].client, server.RunID)
	if answer == runUnknown {
		return l.nodes[at].sendInRun(ctx, server.RunID, call)
	}
	return answer, err
}

// sendInRun checks the run outside of the script. It uses one connection for both steps, which a restart in between would break.
func (n *node) sendInRun(ctx context.Context, runID string, call markerCall) (any, error) {
	conn := n.client.Conn()
	defer conn.Close()
	server, err := n.ask(ctx, conn)
	if err != nil || server.RunID != runID {
		return nil, err
	}
	return call.send(ctx, conn, "")
}

func (t *redisTarget) MarkerGrant() []string {
	account := t.config.Username
	if account == "" {
		account = "default"
	}
	return append([]string{"ACL", "SETUSER", account}, strings.Fields("~"+markerPrefix+"* +hget +hset +unlink +evalsha +script|load")...)
}

// At returns the primary with an address.
func (i Identity) At(addr string) (Server, bool) {
	for _, s := range i.Servers {
		if s.Addr == addr {
			return s, true
		}
	}
	return Server{}, false
}

// EvictsAnyKey reports whether the target makes room by evicting keys, even those without an expiry.
func (i Identity) EvictsAnyKey() bool { return strings.HasPrefix(i.MaxMemoryPolicy, "allkeys-") }

// Room returns how many bytes the fullest primary can take before it is within a tenth of its maxmemory. limited is
// false if no primary has one.
func (i Identity) Room() (bytes int64, limited bool) {
	for _, s := range i.Servers {
		if headroom := max(0, s.MaxMemory-s.MaxMemory/10-s.UsedMemory); s.MaxMemory > 0 && (!limited || headroom < bytes) {
			bytes, limited = headroom, true
		}
	}
	return bytes, limited
}
