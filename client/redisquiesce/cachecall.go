package redisquiesce

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// scriptCall is a script with its keys and arguments.
type scriptCall struct {
	script *redis.Script
	keys   []string
	args   []any
}

// answer is the result of a command: a word, with a value or a number.
type answer struct {
	word  string
	value []byte
	n     int64
	err   error
	queue *queueState // from the script for waiters
	local bool        // the memory of the process had this value
}

// calls returns one call per key, with the same arguments.
func (c *Cache) calls(script *redis.Script, keys []string, args ...any) (all []scriptCall, err error) {
	for _, key := range keys {
		if _, err := hasHashTag(key); err != nil {
			return nil, fmt.Errorf("%q: %w", key, err)
		}
		all = append(all, c.callOf(script, key, args...))
	}
	return all, nil
}

// callOf returns the call for a key that was checked before.
func (c *Cache) callOf(script *redis.Script, key string, args ...any) scriptCall {
	guard, _ := guardOf(c.o.guardPrefix, key)
	return scriptCall{script: script, keys: []string{key, guard}, args: args}
}

// pipelineMax is the largest number of calls in one pipeline.
const pipelineMax = 100

// get reads values without taking leases. The answer for a missing value has neither a word nor an error.
func (c *Cache) get(ctx context.Context, places []place) []answer {
	var answers []answer
	for _, part := range pipelines(places) {
		if ctx.Err() != nil || !c.quiet.admits() {
			return append(answers, unanswered(len(places)-len(answers), errSlow)...)
		}
		if len(answers) == 0 && c.tooSlowFor(ctx) {
			c.probe(part[0])
			return unanswered(len(places), errSlow)
		}
		if c.sharesRounds() {
			shared := c.share(ctx, part)
			if c.usesMemory() { // otherwise a hook has renamed the keys, perhaps for another caller
				answers = append(answers, shared...)
				continue
			}
		}
		x := exchange{keys: keysOfPlaces(part), send: func(ctx context.Context) []answer { return c.getSome(ctx, part) }}
		answers = append(answers, c.ask(ctx, x)...)
	}
	return answers
}

// probe reads a value without waiting for the answer, which shows when Redis is fast again. Only one such read is under way
// at a time, because a queue of them would keep the answers slow.
func (c *Cache) probe(p place) {
	if !c.probing.CompareAndSwap(false, true) {
		return
	}
	c.ask(ended, exchange{keys: []string{p.key}, send: func(sending context.Context) []answer {
		context.AfterFunc(sending, func() { c.probing.Store(false) })
		return c.getSome(sending, []place{p})
	}})
}

func (c *Cache) getSome(ctx context.Context, places []place) []answer {
	if len(places) == 1 && !c.cachesLocally {
		return []answer{c.answerOf(places[0], places[0].get(ctx, c.client))}
	}
	commands := make([]*redis.StringCmd, len(places))
	c.pipelined(ctx, func(pipe redis.Pipeliner) error {
		for i, p := range places {
			commands[i] = p.get(ctx, pipe)
			commands[i].SetVal(unsent)
		}
		return nil
	})
	answers := make([]answer, len(places))
	for i, command := range commands {
		answers[i] = c.answerOf(places[i], command)
	}
	return answers
}

// answerOf returns the answer of a finished command, and notes if a hook has changed its key.
func (c *Cache) answerOf(p place, command *redis.StringCmd) answer {
	if command.Args()[1] != any(p.key) {
		c.noteRenamedKey()
	}
	a := readValue(command)
	if p.header && a.word == wordHit && c.withoutGetRange.end() {
		c.o.log.Info("Redis accepts GETRANGE again")
	}
	return a
}

func (p place) get(ctx context.Context, from redis.Cmdable) *redis.StringCmd {
	if p.field != "" {
		return from.HGet(ctx, p.key, p.field)
	}
	if p.header {
		return from.GetRange(ctx, p.key, 0, int64(identityBytes-1))
	}
	return from.Get(ctx, p.key)
}

// unsent is the value of a command in a pipeline until Redis responds. If a hook drops a pipeline without an error, its
// commands would otherwise look like hits of empty values.
var unsent = rand.Text()

func readValue(command *redis.StringCmd) answer {
	value, err := command.Bytes()
	switch {
	case string(value) == unsent:
		return answer{err: cmp.Or(err, errors.New("the command was not sent; a hook of the client may have refused it"))}
	case err == nil:
		return answer{word: wordHit, value: value}
	case errors.Is(err, redis.Nil):
		return answer{}
	case command.Name() == "getrange" && (isDenied(err) || isGenericError(err)):
		return answer{word: wordUnsupported}
	}
	return answer{err: err}
}

// isGenericError reports whether Redis, or a proxy, has returned an error with the code ERR. A hook may have wrapped it.
func isGenericError(err error) bool {
	var reply redis.Error
	return errors.As(err, &reply) && strings.HasPrefix(reply.Error(), "ERR ")
}

// runMany sends calls in pipelines, even if ctx has ended, and waits for them as ask does. Each succeeds or fails
// separately, because the keys of a Redis Cluster are on several servers.
func (c *Cache) runMany(ctx context.Context, calls []scriptCall) []answer {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	answers := make([]answer, 0, len(calls))
	for part := range slices.Chunk(calls, pipelineMax) {
		some := c.ask(ctx, c.exchangeOf(part))
		if errors.Is(some[0].err, errSlow) {
			giveUp(errSlow)
		}
		answers = append(answers, some...)
	}
	return answers
}

func (c *Cache) exchangeOf(calls []scriptCall) exchange {
	x := exchange{send: func(ctx context.Context) []answer { return c.runSome(ctx, calls) }}
	for _, call := range calls {
		x.keys = append(x.keys, call.keys[0])
	}
	return x
}

// pipelined sends commands in one pipeline. Afterwards each command has its own error. If a hook refuses the pipeline,
// go-redis returns an error only for the whole, and each command would look like an empty answer.
func (c *Cache) pipelined(ctx context.Context, queue func(redis.Pipeliner) error) {
	commands, err := c.client.Pipelined(ctx, queue)
	if err == nil || slices.ContainsFunc(commands, func(command redis.Cmder) bool { return command.Err() != nil }) {
		return
	}
	for _, command := range commands {
		command.SetErr(err)
	}
}

// runSome loads the script where it is missing.
func (c *Cache) runSome(ctx context.Context, calls []scriptCall) []answer {
	if call := calls[0]; len(calls) == 1 {
		return []answer{call.read(call.script.Run(ctx, c.client, call.keys, call.args...))}
	}
	commands := make([]*redis.Cmd, len(calls))
	c.pipelined(ctx, func(p redis.Pipeliner) error {
		for i, call := range calls {
			commands[i] = call.script.EvalSha(ctx, p, call.keys, call.args...)
		}
		return nil
	})
	c.pipelined(ctx, func(p redis.Pipeliner) error {
		for i, call := range calls {
			if redis.HasErrorPrefix(commands[i].Err(), "NOSCRIPT") {
				commands[i] = call.script.Eval(ctx, p, call.keys, call.args...)
			}
		}
		return nil
	})
	answers := make([]answer, len(calls))
	for i, command := range commands {
		answers[i] = calls[i].read(command)
	}
	return answers
}

func (call scriptCall) read(command *redis.Cmd) answer {
	if call.script == handover {
		return readQueueState(command)
	}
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
		a.n, _ = parts[len(parts)-1].(int64)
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
