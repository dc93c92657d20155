package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

const (
	barrierWaitDefault = time.Second
	barrierWaitMax     = api.BarrierWaitMaxMs * time.Millisecond
)

// parseBarrier parses the words after "barrier". The name of a cache never has an equals sign.
func parseBarrier(words []string) (request, error) {
	r := request{verb: verbBarrier}
	for _, word := range words {
		key, value, isOption := strings.Cut(word, "=")
		switch {
		case !isOption:
			r.caches = append(r.caches, word)
			continue
		case key != "wait":
			return request{}, invalid("unknown option %s; write barrier [CACHE...] [wait=DURATION]", quote(word))
		case r.wait != 0:
			return request{}, invalid("the option wait is given twice")
		}

		wait, err := time.ParseDuration(value)
		if err != nil || wait < time.Millisecond || wait > barrierWaitMax {
			return request{}, invalid("wait= of a barrier needs a duration between 1ms and 1m, such as 500ms, not %s", quote(value))
		}
		r.wait = wait
	}

	if r.wait == 0 {
		r.wait = barrierWaitDefault
	}
	return r, nil
}

// barrier answers the request "barrier".
func (s *Server) barrier(c *connection, r request) error {
	ctx, cancel := context.WithTimeout(c.ctx, r.wait)
	defer cancel()
	err := s.config.Client.Barrier(ctx, r.caches...)
	behind, named := errors.AsType[*client.CacheBehindError](err)
	switch {
	case err == nil:
		c.sayLast("current")
	case named:
		c.sayLast(fmt.Sprintf("behind %s %s %s", cmp.Or(behind.Cache, "-"), behind.Reason, behind.Why))
	case c.ctx.Err() != nil:
		return context.Cause(c.ctx)
	default:
		return err
	}
	return nil
}
