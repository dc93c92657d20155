package redisquiesce

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestAttach_SendsNoTimeoutThatOlderServersRoundToNone(t *testing.T) {
	t.Parallel()
	cmd := redis.NewStringSliceCmd(t.Context(), "blpop", "q", 1)
	b, _ := blockOf(cmd)
	b.wait = time.Millisecond // what is left for the last round
	var sent float64
	err := (&hook{}).inRounds(t.Context(), cmd, b, func(_ context.Context, cmd redis.Cmder) (err error) {
		sent, err = strconv.ParseFloat(fmt.Sprint(cmd.Args()[2]), 64)
		return err
	})
	if err != nil || sent != 0.01 {
		t.Errorf("timeout of %v s, %v", sent, err)
	}
}
