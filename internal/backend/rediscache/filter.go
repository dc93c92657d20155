package rediscache

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/util/secret"
)

// errorFilter is the hook of every client. It filters the errors of a server before anything else sees them, also those of a login.
type errorFilter struct {
	addr string // of the server, if its target has several
}

// newClient returns a client whose errors are filtered.
func newClient(config Config, options *redis.Options) *redis.Client {
	var filter errorFilter
	if config.Kind != Standalone {
		filter.addr = options.Addr
	}

	client := redis.NewClient(options)
	client.AddHook(filter)
	return client
}

// newSentinelClient is newClient for a sentinel.
func newSentinelClient(options *redis.Options) *redis.SentinelClient {
	client := redis.NewSentinelClient(options)
	client.AddHook(errorFilter{})
	return client
}

// DialHook implements redis.Hook.
func (errorFilter) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook implements redis.Hook.
func (f errorFilter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return f.filter(next(ctx, cmd)) }
}

// ProcessPipelineHook implements redis.Hook.
func (f errorFilter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		if err == nil {
			return nil
		}

		for _, cmd := range cmds {
			cmd.SetErr(f.filter(cmd.Err()))
		}
		return f.filter(err)
	}
}

func (f errorFilter) filter(err error) error {
	if err == nil || errors.Is(err, redis.Nil) {
		return err
	}

	if reply, isReply := errors.AsType[redis.Error](err); isReply {
		raw := reply.Error()
		if strings.HasPrefix(raw, maxClientsReply) {
			err = errMaxClients
		} else if filtered := secret.RedisReply(raw); filtered != raw {
			err = filteredReply(filtered)
		}
	}

	if f.addr == "" || ServerOf(err) != "" {
		return err
	}
	return &serverError{addr: f.addr, err: err}
}

// errMaxClients is no redis.Error, because the client library would take that for a refusal of HELLO, and drop it.
var errMaxClients = errors.New(maxClientsReply + " reached")

// filteredReply replaces a reply that quotes data. It implements redis.Error.
type filteredReply string

func (r filteredReply) Error() string { return string(r) }
func (filteredReply) RedisError()     {}

// serverError says which server of a target an error comes from. Its text is that of the error, because replies are told apart by
// their beginnings.
type serverError struct {
	addr string
	err  error
}

func (e *serverError) Error() string { return e.err.Error() }
func (e *serverError) Unwrap() error { return e.err }

// ServerOf returns the address of the server that has caused an error, if its target has several. Otherwise it returns "".
func ServerOf(err error) string {
	if located, isLocated := errors.AsType[*serverError](err); isLocated {
		return located.addr
	}
	return ""
}
