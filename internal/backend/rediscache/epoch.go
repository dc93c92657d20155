package rediscache

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// An epoch is a period in which one process is the only writer of a cluster's keys on a server, and knows the outcome of each
// of its writes. One small hash names the present epoch: e is a random id, t the last token that its writer knew, and s the
// server's time in seconds of its last write. A write of any other epoch is refused. The hash has no TTL, because a server that
// evicts only keys with a TTL would take it first.
//
// A process begins an epoch if the hash does not have its id, and after a write without an answer. Ids are never used
// again. So a write that is accepted has read its row after all writes of earlier epochs were applied or refused.
const (
	epochPrefix = markerPrefix + "epoch:" // accounts that may use markers may use it, too
	epochField  = "e"

	// epochRetry is how long an account that may not use the hash writes without an epoch before it asks again.
	epochRetry = time.Minute
)

// ErrEpochsEnd is for a caller whose batches get [OutcomeEpochOver] again and again.
var ErrEpochsEnd = fmt.Errorf("%w: another leader writes to it, or it keeps evicting a key %s*", ErrSnooze, epochPrefix)

var errLaterWriter = fmt.Errorf("%w: a later leader writes to it", ErrSnooze)

// beginEpoch takes the id, the last token and the guards' TTL in seconds. A process that knows fewer tokens than the present
// writer is a former leader, whose mappings may be out of date. It is refused for as long as a guard would do that, and no
// longer, in case the whole cluster has gone back in time. After UNLINK, a server without free memory accepts HSET.
var beginEpoch = newScript(`
local now = redis.call('TIME')[1]
local present = redis.call('HMGET', KEYS[1], 't', 's')
local last, recent = present[1], math.abs(now - (tonumber(present[2]) or 0)) <= tonumber(ARGV[3])
if last and recent and (#last > #ARGV[2] or (#last == #ARGV[2] and last > ARGV[2])) then return 0 end
redis.call('UNLINK', KEYS[1])
redis.call('HSET', KEYS[1], 'e', ARGV[1], 't', ARGV[2], 's', now)
return 1
`)

// epochKey returns "" if the target has no epochs, or only timed ones.
func (t *redisTarget) epochKey() string {
	writer := t.writerName()
	if writer == "" || t.config.Kind == Cluster {
		return ""
	}
	return epochPrefix + writer + ":" + t.config.Name // two targets may be the same server
}

func (t *redisTarget) WhyWithoutEpochs() string {
	switch {
	case t.epochs.awaited.Load():
		return "its target is a Redis Cluster, and the leader is new, or a write has just failed"
	case t.epochs.denied.Load():
		return "the account of its target may not use the keys " + markerPrefix + "*"
	}
	return ""
}

// epoch identifies the epoch of a batch. The zero value means that it has none.
type epoch struct {
	key, id   string
	lastToken uint64
	since     time.Time // it had begun by then
}

// epochs has the present epoch of a Target.
type epochs struct {
	mu        sync.Mutex // is held while an epoch begins, so that concurrent batches get the same one
	id        string     // "" if the next batch must begin one
	since     time.Time  // when it had begun
	lastToken uint64
	deniedAt  time.Time

	denied  atomic.Bool // the last attempt to enter one was
	awaited atomic.Bool // the last attempt to enter a timed one came too early
}

// present returns the id of the present epoch. usable is false if the account was denied recently.
func (e *epochs) present() (id string, usable bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.id, e.deniedAt.IsZero() || time.Since(e.deniedAt) > epochRetry
}

// raise notes a token, and returns the last one that is known.
func (e *epochs) raise(token uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastToken = max(e.lastToken, token)
	return e.lastToken
}

// end is called when a write of an epoch may still be on its way. The next batch then begins another one. Only guards
// refuse a write without an epoch, so after such a one all batches go on without.
func (e *epochs) end(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case id == "" && !e.deniedAt.IsZero():
		e.id, e.deniedAt = "", time.Now()
	case id == e.id:
		e.id = ""
	}
}

// epochQuestion is the request for a server's epoch.
type epochQuestion struct {
	key    string
	before string // the Target's epoch when it was asked
	answer *redis.StringCmd
}

// askEpoch adds the request to a pipeline. It returns nil if the part writes without an epoch.
func (p *part) askEpoch(ctx context.Context, pipe redis.Pipeliner) *epochQuestion {
	id, usable := p.target.epochs.present()
	key := p.target.epochKey()
	if !usable || p.lastToken == 0 || key == "" {
		return nil
	}
	return &epochQuestion{key: key, before: id, answer: pipe.HGet(ctx, key, epochField)}
}

// enterEpoch joins the present epoch, or begins a new one. If the account may not use the key of the epoch, it returns nil,
// and the part writes without one.
func (p *part) enterEpoch(ctx context.Context, q *epochQuestion) error {
	e := &p.target.epochs
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastToken = max(e.lastToken, p.lastToken)

	found, err := q.answer.Result()
	if errors.Is(err, redis.Nil) {
		err = nil
	}

	begunMeanwhile := e.id != q.before
	isLost := e.id != found && !begunMeanwhile
	if err == nil && (e.id == "" || isLost) {
		e.id, err = p.newEpoch(ctx, q.key, e.lastToken)
		e.since = time.Now()
	}

	if err == nil {
		e.denied.Store(false)
		p.epoch = epoch{key: q.key, id: e.id, lastToken: e.lastToken, since: e.since}
		return nil
	}

	if err = classify(ctx, err); LacksRight(err) {
		e.denied.Store(true)
		e.id, e.deniedAt = "", time.Now()
		return nil
	}
	return err
}

func (p *part) newEpoch(ctx context.Context, key string, lastToken uint64) (id string, err error) {
	id = rand.Text()
	pipe := p.conn.Pipeline()
	pipe.ScriptLoad(ctx, beginEpoch.source)
	begun := pipe.EvalSha(ctx, beginEpoch.sha, []string{key}, id, lastToken, p.target.config.GuardTTL.Seconds())
	if _, err := pipe.Exec(ctx); err != nil {
		return "", err
	}
	if begun.Val() != int64(1) {
		return "", errLaterWriter
	}
	return id, nil
}

func (t *redisTarget) RemoveEpochOf(ctx context.Context, cluster, target string) error {
	if t.config.Kind == Cluster {
		return nil
	}
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return err
	}
	writer := cluster[max(0, len(cluster)-writerBytes):]
	return l.nodes[0].client.Unlink(ctx, epochPrefix+writer+":"+target).Err()
}
