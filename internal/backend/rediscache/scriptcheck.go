package rediscache

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// ErrScripts is the ErrConfig of a server that refuses scripts, or a command that the scripts of every cache use.
var ErrScripts = fmt.Errorf("%w: the server cannot run Quiesce's scripts", ErrConfig)

// The texts of ErrScripts. The first %s is the setting with the address.
const (
	noScriptsText = "the Redis in %s refuses to run scripts, which Quiesce needs for every write; " +
		"allow its account SCRIPT LOAD and EVALSHA, or use a Redis that has them"
	noCommandText = "the Redis in %s refuses %s in scripts, and Quiesce cannot write a cache without that; " +
		"allow it in the account's ACL or remove its rename-command, and if your provider forbids it, use another kind of Redis"
)

// tryCommands runs the commands that the scripts of every cache use, and returns the name and the error of each that fails. Its key
// does not exist, so nothing changes. HSET would create the key, so it lacks a value; the server complains of that only after it has
// allowed the command. Without a key, the script tries only TIME.
var tryCommands = newScript(tryCommandsSource)

//go:embed trycommands.lua
var tryCommandsSource string

func (t *redisTarget) CheckScripts(ctx context.Context) error {
	const what = "check scripts"
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return t.fail(ctx, what, err)
	}
	for _, key := range l.withMarkerOnEach("check-"+rand.Text(), nil) {
		at, err := l.nodeOf(slotOf(key))
		if err == nil {
			err = t.checkScriptsOf(ctx, l.nodes[at], key)
		}
		if err != nil {
			return t.fail(ctx, what, err)
		}
	}
	return nil
}

func (t *redisTarget) WithScriptsChecked(ctx context.Context, earlier error) error {
	if earlier != nil && !LacksRight(earlier) && !errors.Is(earlier, ErrUnexpected) {
		return earlier
	}
	err := t.CheckScripts(ctx)
	if errors.Is(err, ErrScripts) {
		return err
	}
	return cmp.Or(earlier, err)
}

func (t *redisTarget) checkScriptsOf(ctx context.Context, n *node, key string) error {
	commands, replies, err := t.refusedIn(ctx, n, tryCommands, key)
	setting := cmp.Or(t.config.Setting, "targets."+t.config.Name)
	if t.isRefusal(err) {
		return scriptsFailure(fmt.Sprintf(noScriptsText, setting), n, err.Error())
	}
	if len(commands) > 0 {
		return scriptsFailure(fmt.Sprintf(noCommandText, setting, strings.Join(commands, ", ")), n, replies[0])
	}
	return err
}

// refusedIn runs a script that tries commands. It returns the commands that the server has refused, and its replies to them.
func (t *redisTarget) refusedIn(ctx context.Context, n *node, trial script, key string) (commands, replies []string, err error) {
	failed, err := n.try(ctx, trial, key) // some services refuse a script without a key
	if t.isRefusal(err) {
		failed, err = n.try(ctx, trial) // an account can do without Quiesce's own keys
	}
	for i := 0; i+1 < len(failed); i += 2 {
		if refusesCommand(failed[i+1]) {
			commands = append(commands, failed[i])
			replies = append(replies, failed[i+1])
		}
	}
	return commands, replies, err
}

func (n *node) try(ctx context.Context, trial script, keys ...string) (failed []string, err error) {
	pipe := n.client.Pipeline()
	pipe.ScriptLoad(ctx, trial.source)
	answer := pipe.EvalSha(ctx, trial.sha, keys)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	return answer.StringSlice()
}

// isRefusal reports whether the server has accepted the connection, and refused a command.
func (t *redisTarget) isRefusal(err error) bool {
	return isReply(err) && address.FailureOf(t.config.explain(err)) == nil && refusesCommand(err.Error())
}

// refusesCommand reports whether an error reply is about the command itself, and not about its arguments or the server's present
// state. Providers have their own words, so every unknown reply counts. Redis 6 puts the code in the middle of a script's error.
func refusesCommand(reply string) bool {
	for word := range strings.FieldsSeq(reply) {
		if class, known := errorClasses[strings.TrimPrefix(word, "-")]; known {
			return LacksRight(class)
		}
	}
	return !strings.Contains(reply, "wrong number of arguments") && !errors.Is(replyClass(reply), ErrSnooze)
}

func scriptsFailure(text string, n *node, reply string) error {
	return &address.Failure{Text: text, Where: n.addr, Lasting: true, Err: fmt.Errorf("%w: %s", ErrScripts, reply)}
}
