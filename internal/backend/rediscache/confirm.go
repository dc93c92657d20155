package rediscache

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// waitAOFSince is the first version of Redis with WAITAOF.
var waitAOFSince = [2]int{7, 2}

// confirmShare / confirmWhole of the caller's time is for waiting. The rest is for the way of the answer.
const confirmShare, confirmWhole = 3, 4

// possible returns an error if this server can never confirm what the configuration requires.
func (c Confirm) possible(s Server) error {
	if !c.AOF {
		return nil
	}
	if !atLeast(s.Version, waitAOFSince) {
		return fmt.Errorf("%w: confirmation of the append-only file needs Redis %d.%d, this is %s", ErrConfig, waitAOFSince[0], waitAOFSince[1], s.Version)
	}
	if !s.AOF {
		return fmt.Errorf("%w: confirmation of the append-only file, and the server keeps none", ErrConfig)
	}
	return nil
}

func atLeast(version string, least [2]int) bool {
	parts := strings.SplitN(version, ".", 3)
	if len(parts) < 2 {
		return false
	}
	major, err := strconv.Atoi(parts[0])
	minor, err2 := strconv.Atoi(parts[1])
	return err == nil && err2 == nil && (major > least[0] || major == least[0] && minor >= least[1])
}

// queueConfirmation adds the request for a confirmation to the pipeline with the writes. The server's answer refers to the last
// writes of the same connection, so on another connection it could confirm at once, without these writes.
func queueConfirmation(ctx context.Context, c Confirm, pipe redis.Pipeliner) *redis.Cmd {
	if !c.wanted() {
		return nil
	}
	wait := c.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)*confirmShare/confirmWhole)
	}
	millis := max(wait.Milliseconds(), 1) // 0 would mean no limit
	cmd := redis.NewCmd(ctx, "wait", c.Replicas, millis)
	if c.AOF {
		cmd = redis.NewCmd(ctx, "waitaof", 1, c.Replicas, millis)
	}
	_ = pipe.Process(ctx, cmd) // only queues the command
	return cmd
}

// checkConfirmation sets the outcomes of writes that were not confirmed. Without an answer they are unknown.
func checkConfirmation(ctx context.Context, c Confirm, answer *redis.Cmd, calls []*call) error {
	if answer == nil {
		return nil
	}
	outcome, err := readConfirmation(ctx, c, answer)
	if err == nil {
		return nil
	}
	for _, call := range calls {
		for i := range call.outcomes {
			if call.outcomes[i].Settled() {
				call.outcomes[i] = outcome
			}
		}
	}
	return err
}

func readConfirmation(ctx context.Context, c Confirm, answer *redis.Cmd) (Outcome, error) {
	// The reply is read before the error, because after a broken connection the client also sets the error on replies
	// that it has read.
	local, replicas := int64(1), int64(0)
	switch reply := answer.Val().(type) {
	case int64:
		replicas = reply
	case []any:
		if len(reply) != 2 {
			return OutcomeUnknown, fmt.Errorf("%w: a confirmation of %d numbers", ErrUnexpected, len(reply))
		}
		local, _ = reply[0].(int64)
		replicas, _ = reply[1].(int64)
	default:
		if err := answer.Err(); err != nil {
			return OutcomeUnknown, classify(ctx, err)
		}
		return OutcomeUnknown, fmt.Errorf("%w: a confirmation that is %T", ErrUnexpected, reply)
	}
	if replicas < int64(c.Replicas) || local < 1 {
		return OutcomeUnconfirmed, fmt.Errorf("%w: %d of %d replicas%s", ErrUnconfirmed, replicas, c.Replicas, map[bool]string{true: ", and not its own disk"}[local < 1])
	}
	return OutcomeApplied, nil
}
