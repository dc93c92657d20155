package rediscache

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/pause"
)

const (
	// A primary is saturated if it works for saturatedShare of workWatchedFor. Below that, most commands find it free.
	saturatedShare = 0.8
	workWatchedFor = 200 * time.Millisecond
)

// IsSaturated reports whether a primary works nearly all the time, so that commands wait for each other. Unlike [Target.Latency], that
// does not depend on its distance. A server that does not respond, or hides its statistics, is not saturated.
func (t *Target) IsSaturated(ctx context.Context) bool {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return false
	}

	saturated := make([]bool, len(l.nodes))
	_ = atOnce(len(l.nodes), func(i int) error {
		began, before := l.nodes[i].workDone(ctx)
		err := pause.For(ctx, workWatchedFor)
		ended, after := l.nodes[i].workDone(ctx)
		if err != nil || len(before) == 0 {
			return err
		}

		for kind, total := range after {
			saturated[i] = saturated[i] || total-before[kind] > saturatedShare*ended.Sub(began).Seconds()
		}
		return nil
	})
	return slices.Contains(saturated, true)
}

// workDone returns the server's clock, and the seconds that it has spent so far: as CPU time, and in each command. CPU time shows a
// flood of small commands. The time of a command also counts while a busy machine gives the server only a part of a core.
func (n *node) workDone(ctx context.Context) (at time.Time, seconds map[string]float64) {
	pipe := n.client.Pipeline()
	portrait := pipeSections(ctx, pipe, "cpu", "commandstats")
	if _, err := pipe.Exec(ctx); err != nil {
		return at, nil
	}

	seconds = map[string]float64{}
	for name, value := range portrait.fields() {
		if name == "used_cpu_user_main_thread" || name == "used_cpu_sys_main_thread" {
			spent, _ := strconv.ParseFloat(value, 64) // the server's own number
			seconds["cpu"] += spent
		}
		if _, rest, isCommand := strings.Cut(value, ",usec="); isCommand {
			text, _, _ := strings.Cut(rest, ",")
			micros, _ := strconv.ParseFloat(text, 64)
			seconds[name] = micros / 1e6
		}
	}
	return portrait.clock.Val(), seconds
}
