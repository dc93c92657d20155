package rediscache

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// Classes of errors. Every error of this package wraps one of them; an error of a Batch also wraps ErrBatchOver. The
// only exception is the end of the caller's context, which says nothing about the server.
var (
	ErrConfig      = errors.New("the target's configuration is not usable")
	ErrInvalid     = errors.New("the request breaks a limit of rediscache")
	ErrBatchOver   = errors.New("the batch ended; the state of keys without an outcome is unknown")
	ErrUnreachable = errors.New("the Redis server cannot be reached")
	ErrNotPrimary  = errors.New("the Redis server is not the primary of these keys")
	ErrSnooze      = errors.New("the Redis server is temporarily unavailable")
	ErrOutOfMemory = errors.New("the Redis server is out of memory")
	ErrUnconfirmed = errors.New("too few servers have confirmed the writes")
	ErrDenied      = errors.New("the Redis server refuses this account")
	ErrUnexpected  = errors.New("unexpected answer from the Redis server")
)

// ErrKind is the ErrConfig of a cluster that is configured as a single server.
var ErrKind = fmt.Errorf("%w: the server is a node of a cluster", ErrConfig)

// classes are the classes that an error may already have before classify.
var classes = []error{ErrUnexpected, ErrConfig, ErrInvalid, ErrUnreachable, ErrNotPrimary, ErrSnooze, ErrOutOfMemory, ErrUnconfirmed, ErrDenied, errNoScript}

// Internal errors.
var (
	errNoScript  = errors.New("the Redis server does not know the script")
	errOtherType = errors.New("the key is of another type")
	errLogin     = fmt.Errorf("%w", ErrDenied)
)

// LacksRight reports whether the account may not use a command or a key. Unlike ErrDenied, it excludes a refused login, which
// says nothing about the account's rights.
func LacksRight(err error) bool { return errors.Is(err, ErrDenied) && !errors.Is(err, errLogin) }

// errorClasses maps the first word of an error reply, which is Redis' error code.
var errorClasses = map[string]error{
	"NOSCRIPT":    errNoScript,
	"READONLY":    ErrNotPrimary,
	"MOVED":       ErrNotPrimary,
	"ASK":         ErrNotPrimary,
	"MASTERDOWN":  ErrSnooze,
	"LOADING":     ErrSnooze,
	"CLUSTERDOWN": ErrSnooze,
	"TRYAGAIN":    ErrSnooze,
	"BUSY":        ErrSnooze,
	"MISCONF":     ErrSnooze,
	"NOREPLICAS":  ErrSnooze,
	"OOM":         ErrOutOfMemory,
	"NOAUTH":      errLogin,
	"WRONGPASS":   errLogin,
	"NOPERM":      ErrDenied,
}

// scriptRefusals are how servers say, without a code, that a script may not use a command.
var scriptRefusals = []string{"The user executing the script", "ACL failure in script", "command called from"}

// maxClientsReply is how the reply of a server with too many connections begins, also in a Redis Cluster.
const maxClientsReply = "ERR max number of clients"

// classify adds the class to err. It checks the caller's context first, because its end also looks like a network
// timeout.
func classify(ctx context.Context, err error) error {
	if ended := endOf(ctx, err); ended != nil {
		return fmt.Errorf("%w: %w", ended, err)
	}
	for _, class := range classes {
		if errors.Is(err, class) {
			return err
		}
	}
	var reply redis.Error
	if errors.As(err, &reply) {
		return fmt.Errorf("%w: %w", replyClass(reply.Error()), err)
	}
	if errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, errMaxClients) {
		return fmt.Errorf("%w: %w", ErrSnooze, err)
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// endOf returns the context's error. It also checks the context's deadline, because the socket's timeout may expire a
// moment before the context does.
func endOf(ctx context.Context, err error) error {
	deadline, ok := ctx.Deadline()
	if ok && errors.Is(err, os.ErrDeadlineExceeded) && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

func replyClass(reply string) error {
	if strings.HasPrefix(reply, maxClientsReply) {
		return ErrSnooze
	}
	code, _, _ := strings.Cut(reply, " ")
	if class, ok := errorClasses[code]; ok {
		return class
	}
	if slices.ContainsFunc(scriptRefusals, func(words string) bool { return strings.Contains(reply, words) }) {
		return ErrDenied
	}
	return scriptErrorClass(reply)
}

// scriptErrorClass finds the class of an error that a command in a script returned. Redis 6 embeds it: "ERR Error
// running script (call to f_…): @user_script:9: -OOM command not allowed …".
func scriptErrorClass(reply string) error {
	if !strings.HasPrefix(reply, "ERR Error running script") {
		return ErrUnexpected
	}
	for word := range strings.FieldsSeq(reply) {
		if code, ok := strings.CutPrefix(word, "-"); ok && errorClasses[code] != nil {
			return errorClasses[code]
		}
	}
	return ErrUnexpected
}

// CodeMaxClients is the result of [ErrorCode] for a server with too many connections, whose reply has no code of its own.
const CodeMaxClients = "MAXCLIENTS"

// ErrorCode returns the code of the server's reply in an error, such as MISCONF. It returns "" for an unknown code, or without a reply.
func ErrorCode(err error) string {
	if errors.Is(err, errMaxClients) {
		return CodeMaxClients
	}
	reply, refused := errors.AsType[redis.Error](err)
	if !refused {
		return ""
	}

	for word := range strings.FieldsSeq(reply.Error()) { // Redis 6 puts the code in the middle of a script's error
		if code := strings.TrimPrefix(word, "-"); errorClasses[code] != nil {
			return code
		}
	}
	return ""
}
