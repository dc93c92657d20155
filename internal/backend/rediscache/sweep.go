package rediscache

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// SweepKeysMax is the largest number of keys in one Unlink, and the number of keys that the server checks per call of
// SCAN.
const SweepKeysMax = 500

// scanCallsMax is the largest number of calls without a result in one Scan.
const scanCallsMax = 20

// cursorBits is the size of one server's cursor if a target has several servers. A cursor of SCAN grows with the size
// of the server's hash table and not with the number of calls, so it is far smaller. The bits above have the number of
// the server.
const cursorBits = 48

// redisSweep implements [Sweep] with go-redis.
type redisSweep struct {
	stride   stride
	target   *redisTarget
	layout   *layout
	conns    []*redis.Conn // by the layout's nodes
	sizes    []uint64      // number of keys at the beginning
	identity Identity
	looked   uint64 // since the server's cursor was last 0
}

// Scanned is the result of one Scan.
type Scanned struct {
	Keys   []string // matching keys, in any order; some may occur twice
	Looked uint64   // number of keys that the server has checked, approximately
	Cursor uint64   // for the next Scan; 0 at the end
	Life   string   // of the target; the cursor is valid for this Life
}

func (t *redisTarget) BeginSweep(ctx context.Context) (Sweep, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "begin sweep", err)
	}
	s := &redisSweep{target: t, layout: l, conns: make([]*redis.Conn, len(l.nodes)), sizes: make([]uint64, len(l.nodes))}
	for at, n := range l.nodes {
		s.conns[at] = n.client.Conn()
	}
	servers := make([]Server, len(l.nodes))
	if err := atOnce(len(l.nodes), func(at int) (err error) {
		servers[at], s.sizes[at], err = s.introduce(ctx, at)
		return err
	}); err != nil {
		s.Close()
		return nil, s.fail(ctx, "begin sweep", err)
	}
	s.identity = t.identify(l, servers)
	return s, nil
}

func (s *redisSweep) introduce(ctx context.Context, at int) (server Server, size uint64, err error) {
	if s.target.config.OnlyReads {
		size, err = s.conns[at].DBSize(ctx).Uint64()
		return Server{}, size, err
	}
	pipe := s.conns[at].Pipeline()
	portrait, count := pipeServer(ctx, pipe), pipe.DBSize(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		return Server{}, 0, err
	}
	server = portrait.server(s.layout.nodes[at].addr)
	switch {
	case server.Role != RolePrimary:
		s.target.fleet.deposed(s.layout)
		err = fmt.Errorf("%w: its role is %q", ErrNotPrimary, server.Role)
	case server.Loading:
		err = fmt.Errorf("%w: it is loading its data", ErrSnooze)
	}
	return server, uint64(max(count.Val(), 0)), err
}

func (s *redisSweep) fail(ctx context.Context, what string, err error) error {
	if redis.HasErrorPrefix(err, "unknown command") { // some providers disable SCAN or DBSIZE by renaming them
		err = fmt.Errorf("%w: %w", ErrDenied, err)
	}
	s.target.fleet.recheck(s.layout)
	return s.target.fail(ctx, what, err)
}

func (s *redisSweep) Identity() Identity { return s.identity }

func (s *redisSweep) pace() *stride { return &s.stride }

func (s *redisSweep) Size() (keys uint64) {
	for _, size := range s.sizes {
		keys += size
	}
	return keys
}

func (s *redisSweep) Close() {
	for _, conn := range s.conns {
		_ = conn.Close() // errors of calls were returned by those calls
	}
}

func (s *redisSweep) Scan(ctx context.Context, pattern string, cursor uint64) (Scanned, error) {
	at, own, err := s.split(cursor)
	if err != nil {
		return Scanned{}, s.fail(ctx, "scan", err)
	}
	prefix := LiteralPrefix(pattern)
	out := Scanned{Life: s.identity.Life}
	for range scanCallsMax {
		if err := ctx.Err(); err != nil {
			return Scanned{}, err // the client only checks the context's deadline
		}
		began := time.Now()
		keys, next, err := s.scan(ctx, at, pattern, own)
		if err != nil {
			return Scanned{}, s.fail(ctx, "scan", err)
		}
		out.Looked += s.estimate(at, own)
		s.stride.note(time.Since(began), len(keys))
		for _, key := range keys {
			if strings.HasPrefix(key, prefix) {
				out.Keys = append(out.Keys, key)
			}
		}
		if own = next; own == 0 || len(out.Keys) > 0 {
			break
		}
	}
	if own == 0 {
		if err := s.unmoved(ctx); err != nil {
			return Scanned{}, s.fail(ctx, "scan", err)
		}
		at++
	}
	out.Cursor, err = s.join(at, own)
	if err != nil {
		return Scanned{}, s.fail(ctx, "scan", err)
	}
	return out, nil
}

// split returns the server of a cursor, and the cursor for that server. With one server it is the same cursor.
func (s *redisSweep) split(cursor uint64) (at int, own uint64, err error) {
	if len(s.conns) == 1 {
		return 0, cursor, nil
	}
	at, own = int(cursor>>cursorBits), cursor&(1<<cursorBits-1)
	if at >= len(s.conns) {
		return 0, 0, fmt.Errorf("%w: a cursor of server %d of %d", ErrInvalid, at+1, len(s.conns))
	}
	return at, own, nil
}

func (s *redisSweep) join(at int, own uint64) (uint64, error) {
	switch {
	case at == len(s.conns):
		return 0, nil
	case len(s.conns) == 1:
		return own, nil
	case own>>cursorBits != 0:
		return 0, fmt.Errorf("%w: a server's cursor %d takes more than %d bits", ErrUnexpected, own, cursorBits)
	}
	return uint64(at)<<cursorBits | own, nil
}

// unmoved returns an error if slots have moved since the Sweep began.
func (s *redisSweep) unmoved(ctx context.Context) error {
	if s.layout.owner == nil {
		return nil
	}
	now, err := s.target.fleet.askCluster(ctx)
	if err != nil {
		return err
	}
	if !now.same(s.layout) {
		return fmt.Errorf("%w: slots have moved", ErrNotPrimary)
	}
	return nil
}

func (s *redisSweep) scan(ctx context.Context, at int, pattern string, cursor uint64) ([]string, uint64, error) {
	// The client's own Scan would treat the cursor as a signed number.
	reply, err := s.conns[at].Do(ctx, "scan", strconv.FormatUint(cursor, 10), "match", pattern, "count", s.stride.keys()).Slice()
	if err != nil {
		return nil, 0, err
	}
	if len(reply) != 2 {
		return nil, 0, fmt.Errorf("%w: %d parts of a scan", ErrUnexpected, len(reply))
	}
	text, isText := reply[0].(string)
	found, isList := reply[1].([]any)
	next, err := strconv.ParseUint(text, 10, 64)
	if !isText || !isList || err != nil {
		return nil, 0, fmt.Errorf("%w: a scan of %T and %T", ErrUnexpected, reply[0], reply[1])
	}
	keys := make([]string, 0, len(found))
	for _, f := range found {
		key, ok := f.(string)
		if !ok {
			return nil, 0, fmt.Errorf("%w: a key that is %T", ErrUnexpected, f)
		}
		keys = append(keys, key)
	}
	return keys, next, nil
}

// estimate returns the approximate number of keys that a call has checked. The server counts the buckets of its hash
// table, of which up to half are empty.
func (s *redisSweep) estimate(at int, cursor uint64) uint64 {
	if cursor == 0 {
		s.looked = 0
	}
	keys := min(s.stride.keys(), s.sizes[at]-min(s.looked, s.sizes[at]))
	s.looked += keys
	return keys
}

func (s *redisSweep) OfType(ctx context.Context, keys []string, kind string) ([]string, error) {
	types := make(map[string]*redis.StatusCmd, len(keys))
	err := s.forEach(ctx, "ask for types", keys, func(pipe redis.Pipeliner, key string) { types[key] = pipe.Type(ctx, key) })
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(keys, func(key string) bool { return types[key].Val() != kind }), nil
}

func (s *redisSweep) RemoveFields(ctx context.Context, hashes, fields []string) error {
	return s.forEach(ctx, "remove fields", hashes, func(pipe redis.Pipeliner, key string) { pipe.HDel(ctx, key, fields...) })
}

func (s *redisSweep) Read(ctx context.Context, requests []KeyRequest) ([]mapping.Actual, error) {
	return s.target.Read(ctx, requests)
}

// forEach sends a command for each key, in one pipeline for each server.
func (s *redisSweep) forEach(ctx context.Context, what string, keys []string, queue func(pipe redis.Pipeliner, key string)) error {
	requests := make([]redis.Pipeliner, len(s.conns))
	for _, key := range keys {
		at, err := s.layout.nodeOf(slotOf(key))
		if err != nil {
			return s.fail(ctx, what, err)
		}
		if requests[at] == nil {
			requests[at] = s.conns[at].Pipeline()
		}
		queue(requests[at], key)
	}
	for _, pipe := range requests {
		if pipe == nil {
			continue
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return s.fail(ctx, what, err)
		}
	}
	return nil
}

func (s *redisSweep) Unlink(ctx context.Context, keys []string) (removed uint64, err error) {
	if len(keys) == 0 {
		return 0, nil
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	pipes := make([]redis.Pipeliner, len(s.conns))
	var replies []*redis.IntCmd
	for _, some := range s.bundles(keys) {
		at, err := s.layout.nodeOf(some.slot)
		if err != nil {
			return 0, s.fail(ctx, "unlink", err)
		}
		if pipes[at] == nil {
			pipes[at] = s.conns[at].Pipeline()
		}
		replies = append(replies, pipes[at].Unlink(ctx, some.keys...))
	}
	if err := atOnce(len(pipes), func(at int) (err error) {
		if pipes[at] != nil {
			_, err = pipes[at].Exec(ctx)
		}
		return err
	}); err != nil {
		return 0, s.fail(ctx, "unlink", err)
	}
	for _, reply := range replies {
		removed += uint64(max(reply.Val(), 0))
	}
	return removed, nil
}

// bundle has the keys for one call of UNLINK.
type bundle struct {
	slot uint16
	keys []string
}

func (s *redisSweep) bundles(keys []string) []bundle {
	var out []bundle
	add := func(slot uint16, keys []string) {
		for some := range slices.Chunk(keys, SweepKeysMax) {
			out = append(out, bundle{slot: slot, keys: some})
		}
	}
	if s.layout.owner == nil {
		add(0, keys)
		return out
	}
	bySlot := map[uint16][]string{}
	for _, key := range keys {
		bySlot[slotOf(key)] = append(bySlot[slotOf(key)], key)
	}
	for slot, own := range bySlot {
		add(slot, own)
	}
	return out
}

// LiteralPrefix returns the text with which every matching key begins: the part of the pattern before the first of
// *?[\.
func LiteralPrefix(pattern string) string {
	if at := strings.IndexAny(pattern, `*?[\`); at >= 0 {
		return pattern[:at]
	}
	return pattern
}
