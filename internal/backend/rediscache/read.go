package rediscache

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// KeyRequest is one key to read, with the type that the mapping expects, such as mapping.TypeString.
type KeyRequest struct {
	Key     string
	Type    string
	Forever bool // the caller does not need the TTL: the result is always NoExpiry

	// LikelyAbsent makes it faster to find that the key does not exist, and slower to read it if it does. It must be the same for
	// all keys of a Read.
	LikelyAbsent bool
}

func (t *redisTarget) Read(ctx context.Context, requests []KeyRequest) ([]mapping.Actual, error) {
	if err := validateRequests(requests); err != nil {
		return nil, fmt.Errorf("redis target %q: read: %w", t.config.Name, err)
	}
	if len(requests) == 0 {
		return nil, nil
	}
	actuals := make([]mapping.Actual, len(requests))
	err := t.spread(ctx, len(requests), func(i int) string { return requests[i].Key }, func(n *node, at []int) error {
		at, err := t.skipAbsent(ctx, n, requests, at, actuals)
		if err != nil || len(at) == 0 {
			return err
		}
		return t.readFrom(ctx, n, requests, at, actuals)
	})
	if err != nil {
		return nil, t.fail(ctx, "read", err)
	}
	return actuals, nil
}

// spread calls do for each node with the requests for its keys, in parallel.
func (t *redisTarget) spread(ctx context.Context, n int, key func(i int) string, do func(n *node, at []int) error) error {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return err
	}
	own := make([][]int, len(l.nodes))
	for i := range n {
		var slot uint16
		if l.owner != nil {
			slot = slotOf(key(i))
		}
		at, err := l.nodeOf(slot)
		if err != nil {
			t.fleet.recheck(l)
			return err
		}
		own[at] = append(own[at], i)
	}
	err = atOnce(len(l.nodes), func(at int) error {
		if len(own[at]) == 0 {
			return nil
		}
		return do(l.nodes[at], own[at])
	})
	if err != nil {
		t.fleet.recheck(l)
	}
	return err
}

// readFrom reads the values for some of the requests from one server. Behind sentinels it also checks the server's
// role, because a replica could return old values. In a cluster, replicas refuse such reads.
func (t *redisTarget) readFrom(ctx context.Context, n *node, requests []KeyRequest, at []int, actuals []mapping.Actual) error {
	reads := make([]keyRead, len(at))
	pipe := n.client.Pipeline()
	var together *mget
	var role *redis.StringCmd
	t.execUntouched(ctx, pipe, func() {
		together = t.pipeTogether(ctx, pipe, requests, at)
		for j, i := range at {
			reads[j] = pipeRead(ctx, pipe, requests[i], together != nil)
		}
		role = t.pipeRole(ctx, pipe)
	})
	values, err := together.values()
	if err != nil {
		return err
	}
	var odd []int
	for j, i := range at {
		if reads[j].together {
			reads[j].text, values = values[0], values[1:]
		}
		actual, err := reads[j].actual()
		if errors.Is(err, errOtherType) {
			odd = append(odd, i)
		} else if err != nil {
			return err
		}
		actuals[i] = actual
	}
	if err := checkRole(role); err != nil {
		return err
	}
	return classifyOdd(ctx, n, requests, odd, actuals)
}

func (t *redisTarget) pipeRole(ctx context.Context, pipe redis.Pipeliner) *redis.StringCmd {
	if t.config.Kind != Sentinel {
		return nil
	}
	return pipe.Info(ctx, "replication")
}

func checkRole(role *redis.StringCmd) error {
	if role == nil {
		return nil
	}
	text, err := role.Result()
	if err == nil && !strings.Contains(text, "role:"+RolePrimary) {
		return fmt.Errorf("%w: it answered as a replica", ErrNotPrimary)
	}
	return err
}

// mget reads all strings of a server in one command, which saves both sides a third of the time. Its replies do not
// distinguish an absent key, an empty string and another type. So the types of keys without a value are read
// afterwards.
type mget struct{ reply *redis.StringSliceCmd }

func (t *redisTarget) pipeTogether(ctx context.Context, pipe redis.Pipeliner, requests []KeyRequest, at []int) *mget {
	if t.config.Kind == Cluster {
		return nil // there, a command may only have keys of one slot
	}
	args := make([]any, 1, 1+len(at))
	args[0] = "mget"
	for _, i := range at {
		if requests[i].Type == mapping.TypeString {
			args = append(args, requests[i].Key)
		}
	}
	if len(args) == 1 {
		return nil
	}
	m := &mget{reply: redis.NewStringSliceCmd(ctx, args...)}
	_ = pipe.Process(ctx, m.reply) // only queues the command
	return m
}

func (m *mget) values() ([]string, error) {
	if m == nil {
		return nil, nil
	}
	values, err := m.reply.Result()
	if want := len(m.reply.Args()) - 1; err == nil && len(values) != want {
		err = fmt.Errorf("%w: %d values of %d keys", ErrUnexpected, len(values), want)
	}
	return values, err
}

// classifyOdd reads the types of the keys that did not have the expected type. If a key has changed to that type
// meanwhile, it stays "other", as in the first read.
func classifyOdd(ctx context.Context, n *node, requests []KeyRequest, odd []int, actuals []mapping.Actual) error {
	if len(odd) == 0 {
		return nil
	}
	pipe := n.client.Pipeline()
	types := make([]*redis.StatusCmd, len(odd))
	for n, i := range odd {
		types[n] = pipe.Type(ctx, requests[i].Key)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	for n, i := range odd {
		empty := actuals[i].Type == mapping.TypeString // as far as the replies show
		actuals[i].Type, actuals[i].Value = mapping.TypeOther, nil
		switch found := types[n].Val(); found {
		case requests[i].Type:
			if empty {
				actuals[i].Type, actuals[i].Value = found, []byte{}
			}
		case mapping.TypeString, mapping.TypeHash, mapping.TypeNone:
			actuals[i].Type, actuals[i].Value = found, nil
		}
	}
	return nil
}

// keyRead has the replies for one key: the fields of a hash, a value, or the text from an mget. ttl is nil if it was
// not requested.
type keyRead struct {
	together bool
	text     string
	value    *redis.StringCmd
	fields   *redis.StringSliceCmd
	members  redis.Cmder
	ttl      *redis.DurationCmd
}

// pipeRead requests a hash as the flat list that the server sends, because a map would only be built to be taken apart
// again.
func pipeRead(ctx context.Context, pipe redis.Pipeliner, request KeyRequest, together bool) keyRead {
	var read keyRead
	switch {
	case request.Type == mapping.TypeHash:
		read.fields = redis.NewStringSliceCmd(ctx, "hgetall", request.Key)
		_ = pipe.Process(ctx, read.fields) // only queues the command
	case request.Type == mapping.TypeSet:
		read.members = pipe.SMembers(ctx, request.Key)
	case request.Type == mapping.TypeSortedSet:
		read.members = pipe.ZRangeWithScores(ctx, request.Key, 0, -1)
	case together:
		read.together = true
	default:
		read.value = pipe.Get(ctx, request.Key)
	}
	if !request.Forever {
		read.ttl = pipe.PTTL(ctx, request.Key)
	}
	return read
}

// actual returns the key's value. A key that expired between its two replies counts as missing.
func (r keyRead) actual() (mapping.Actual, error) {
	ttl := pttlForever
	if r.ttl != nil {
		var err error
		if ttl, err = r.ttl.Result(); err != nil {
			return mapping.Actual{}, err
		}
	}
	actual, err := r.content()
	if err != nil && !errors.Is(err, errOtherType) {
		return mapping.Actual{}, err
	}
	actual.TTLMillis = mapping.NoExpiry
	if ttl >= 0 {
		actual.TTLMillis = ttl.Milliseconds()
	}
	if ttl == pttlMissing {
		return mapping.Actual{Type: mapping.TypeNone, TTLMillis: mapping.NoExpiry}, nil
	}
	return actual, err
}

// Results of the client's PTTL for a key that does not exist, and for one that does not expire.
const (
	pttlMissing = time.Duration(-2)
	pttlForever = time.Duration(-1)
)

func (r keyRead) content() (mapping.Actual, error) {
	if r.fields != nil {
		return hashContent(r.fields.Result())
	}
	if r.members != nil {
		return membersContent(r.members)
	}
	if r.together {
		var err error
		if r.text == "" {
			err = errOtherType // or there is no such key
		}
		return mapping.Actual{Type: mapping.TypeString, Value: []byte(r.text)}, err
	}
	value, err := r.value.Bytes()
	switch {
	case errors.Is(err, redis.Nil):
		return mapping.Actual{Type: mapping.TypeNone}, nil
	case err != nil:
		return mapping.Actual{}, otherType(err)
	case value == nil: // which would mean that it was not read
		value = []byte{}
	}
	return mapping.Actual{Type: mapping.TypeString, Value: value}, nil
}

func hashContent(flat []string, err error) (mapping.Actual, error) {
	switch {
	case err != nil:
		return mapping.Actual{}, otherType(err)
	case len(flat) == 0:
		return mapping.Actual{Type: mapping.TypeNone}, nil
	case len(flat)%2 != 0:
		return mapping.Actual{}, fmt.Errorf("%w: a hash of %d names and values", ErrUnexpected, len(flat))
	}
	fields := make([]mapping.Field, 0, len(flat)/2)
	for i := 0; i < len(flat); i += 2 {
		fields = append(fields, mapping.Field{Name: flat[i], Value: []byte(flat[i+1])})
	}
	return mapping.Actual{Type: mapping.TypeHash, Fields: fields}, nil
}

func otherType(err error) error {
	if redis.HasErrorPrefix(err, "WRONGTYPE ") {
		return errOtherType
	}
	return err
}

func validateRequests(requests []KeyRequest) error {
	if len(requests) > batchKeysMax {
		return fmt.Errorf("%w: %d keys, at most %d", ErrInvalid, len(requests), batchKeysMax)
	}
	for _, request := range requests {
		if request.Key == "" || request.Type != mapping.Encoding(request.Type).Type() {
			return fmt.Errorf("%w: key %q of type %q", ErrInvalid, request.Key, request.Type)
		}
	}
	return nil
}
