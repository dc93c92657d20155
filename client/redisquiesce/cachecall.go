package redisquiesce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// scriptCall is a script's keys and arguments.
type scriptCall struct {
	keys []string
	args []any
}

// answer is the result of a command: a word, with a value or a number.
type answer struct {
	word  string
	value []byte
	n     int64
	err   error
}

// calls returns one call per key, with the same arguments.
func (c *Cache) calls(keys []string, args ...any) ([]scriptCall, error) {
	all := make([]scriptCall, len(keys))
	for i, key := range keys {
		guard, err := guardOf(c.o.guardPrefix, key)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", key, err)
		}
		all[i] = scriptCall{keys: []string{key, guard}, args: args}
	}
	return all, nil
}

// pipelineMax is the largest number of calls in one pipeline.
const pipelineMax = 100

// get reads values without taking leases. The answer for a missing key has neither a word nor an error.
func (c *Cache) get(ctx context.Context, keys []string, prefix string) []answer {
	var answers []answer
	for part := range slices.Chunk(keys, pipelineMax) {
		if ctx.Err() != nil || !c.quiet.admits() {
			return append(answers, unanswered(len(keys)-len(answers), errSlow)...)
		}
		send := func(ctx context.Context) []answer { return c.getSome(ctx, part, prefix) }
		if len(answers) == 0 && c.tooSlowFor(ctx) {
			c.probe(part[0])
			return unanswered(len(keys), errSlow)
		}
		answers = append(answers, c.ask(ctx, exchange{keys: part, send: send})...)
	}
	return answers
}

// probe reads a key without waiting for the answer, which shows when Redis is fast again. Only one such read is under way
// at a time, because a queue of them would keep the answers slow.
func (c *Cache) probe(key string) {
	if !c.probing.CompareAndSwap(false, true) {
		return
	}
	keys := []string{key}
	c.ask(ended, exchange{keys: keys, send: func(sending context.Context) []answer {
		context.AfterFunc(sending, func() { c.probing.Store(false) })
		return c.getSome(sending, keys, "")
	}})
}

func (c *Cache) getSome(ctx context.Context, keys []string, prefix string) []answer {
	if len(keys) == 1 {
		return []answer{readValue(c.client.Get(ctx, keys[0]), prefix)}
	}
	commands := make([]*redis.StringCmd, len(keys))
	c.pipelined(ctx, func(p redis.Pipeliner) error {
		for i, key := range keys {
			commands[i] = p.Get(ctx, key)
		}
		return nil
	})
	answers := make([]answer, len(keys))
	for i, command := range commands {
		answers[i] = readValue(command, prefix)
	}
	return answers
}

func readValue(command *redis.StringCmd, prefix string) answer {
	value, err := command.Bytes()
	switch {
	case err == nil && strings.HasPrefix(command.Val(), prefix):
		return answer{word: wordHit, value: value}
	case err == nil, errors.Is(err, redis.Nil):
		return answer{}
	}
	return answer{err: err}
}

// lease requests the value or a lease for each key, once. It gives back the leases that come after the end of ctx.
func (c *Cache) lease(ctx context.Context, keys []string, id, prefix string, after uint64) []answer {
	script := lease
	if prefix != "" {
		script = leasePrefixed
	}
	var answers []answer
	for part := range slices.Chunk(keys, pipelineMax) {
		if ctx.Err() != nil || !c.quiet.admits() {
			return append(answers, unanswered(len(keys)-len(answers), errSlow)...)
		}
		calls, _ := c.calls(part, id, c.o.lease.Milliseconds(), strconv.FormatUint(after, 10), prefix) // the keys were checked before
		x := c.exchangeOf(script, calls)
		x.late = func(late []answer) {
			if slices.ContainsFunc(late, func(a answer) bool { return a.word == wordLease }) {
				c.giveBack(context.Background(), part, id)
			}
		}
		answers = append(answers, c.ask(ctx, x)...)
	}
	return answers
}

// fill stores loaded entries under their leases, and gives back the leases of those that cannot be stored. It reports whether
// all were stored, which means that no key has changed since its lease was taken.
func (c *Cache) fill(ctx context.Context, keys []string, entries []entry, id string) bool {
	var calls []scriptCall
	var left []string
	for i, key := range keys {
		value, ttl := c.stored(entries[i])
		if ttl == 0 {
			left = append(left, key)
			continue
		}
		call, _ := c.calls([]string{key}, id, value, ttl.Milliseconds()) // the key was checked before
		calls = append(calls, call...)
	}
	answers := c.runMany(ctx, fill, calls)
	c.giveBack(ctx, left, id)
	return len(left) == 0 && !slices.ContainsFunc(answers, func(a answer) bool { return a.word != wordFilled })
}

// giveBack releases leases whose load has no result, so that other readers need not wait for them. If that fails, they expire.
func (c *Cache) giveBack(ctx context.Context, keys []string, id string) {
	calls, _ := c.calls(keys, id) // the keys were checked before
	c.runMany(ctx, release, calls)
}

// runMany sends calls in pipelines, even if ctx has ended, and waits for them as ask does. Each succeeds or fails
// separately, because the keys of a Redis Cluster are on several servers.
func (c *Cache) runMany(ctx context.Context, script *redis.Script, calls []scriptCall) []answer {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	answers := make([]answer, 0, len(calls))
	for part := range slices.Chunk(calls, pipelineMax) {
		some := c.ask(ctx, c.exchangeOf(script, part))
		if errors.Is(some[0].err, errSlow) {
			giveUp(errSlow)
		}
		answers = append(answers, some...)
	}
	return answers
}

func (c *Cache) exchangeOf(script *redis.Script, calls []scriptCall) exchange {
	x := exchange{send: func(ctx context.Context) []answer { return c.runSome(ctx, script, calls) }}
	for _, call := range calls {
		x.keys = append(x.keys, call.keys[0])
	}
	return x
}

// pipelined sends commands in one pipeline. Afterwards each command has its own error. If Redis refuses the set-up of
// the connection, such as its login, go-redis returns an error only for the whole pipeline, and each command would look
// like an empty answer.
func (c *Cache) pipelined(ctx context.Context, queue func(redis.Pipeliner) error) {
	commands, err := c.client.Pipelined(ctx, queue)
	own := func(command redis.Cmder) bool { return command.Err() == err }
	if err == nil || slices.ContainsFunc(commands, own) {
		return
	}
	for _, command := range commands {
		if command.Err() == nil {
			command.SetErr(err)
		}
	}
}

// runSome loads the script where it is missing.
func (c *Cache) runSome(ctx context.Context, script *redis.Script, calls []scriptCall) []answer {
	if len(calls) == 1 {
		return []answer{read(script.Run(ctx, c.client, calls[0].keys, calls[0].args...))}
	}
	commands := make([]*redis.Cmd, len(calls))
	c.pipelined(ctx, func(p redis.Pipeliner) error {
		for i, call := range calls {
			commands[i] = script.EvalSha(ctx, p, call.keys, call.args...)
		}
		return nil
	})
	answers := make([]answer, len(calls))
	for i, command := range commands {
		if redis.HasErrorPrefix(command.Err(), "NOSCRIPT") {
			command = script.Eval(ctx, c.client, calls[i].keys, calls[i].args...)
		}
		answers[i] = read(command)
	}
	return answers
}

func read(command *redis.Cmd) answer {
	parts, err := command.Slice()
	if err != nil {
		return answer{err: err}
	}
	var a answer
	if len(parts) > 0 {
		a.word, _ = parts[0].(string)
	}
	if len(parts) > 1 {
		text, _ := parts[1].(string)
		a.value = []byte(text)
		a.n, _ = parts[1].(int64)
	}
	switch a.word {
	case wordHit, wordBehind, wordWait, wordLease, wordFilled, wordRefused, wordReleased, wordInvalidated:
	case wordForeign:
		a.err = ErrForeign
	default:
		a.err = errAnswer
	}
	return a
}
