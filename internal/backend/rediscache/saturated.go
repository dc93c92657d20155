package rediscache

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// A primary is saturated if it works for this share of the time, and the waits of some requests differ by more than waitSpreadMax.
	// A busy server whose commands are short still responds at once.
	saturatedShare = 0.8
	waitSpreadMax  = 10 * time.Millisecond

	spreadTrips    = 8
	spreadPauseMax = 100 * time.Millisecond
)

func (t *redisTarget) IsSaturated(ctx context.Context) bool {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return false
	}

	saturated := make([]bool, len(l.nodes))
	_ = atOnce(len(l.nodes), func(i int) error {
		began, before := l.nodes[i].workDone(ctx)
		spread, err := l.nodes[i].waitSpread(ctx)
		ended, after := l.nodes[i].workDone(ctx)
		if err != nil || began.IsZero() || ended.IsZero() || spread <= waitSpreadMax {
			return err
		}

		saturated[i] = after.since(before) > saturatedShare*ended.Sub(began).Seconds()
		return nil
	})
	return slices.Contains(saturated, true)
}

// waitSpread returns the difference between the slowest and the quickest of some round trips. They begin at random times, so each waits
// for another part of the server's queue, while their distance is the same.
func (n *node) waitSpread(ctx context.Context) (time.Duration, error) {
	took := make([]time.Duration, spreadTrips)
	for i := range took {
		if err := pause.For(ctx, rand.N(spreadPauseMax)); err != nil {
			return 0, err
		}

		began := time.Now()
		if err := n.client.Time(ctx).Err(); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	return slices.Max(took) - slices.Min(took), nil
}

// work has the seconds that a server has spent so far. CPU time shows a flood of small commands. The time of the commands also counts
// while a CPU limit or a busy machine gives the server only a part of a core. The time of a script or a transaction includes
// its commands, so those have a sum of their own.
type work struct{ cpu, commands, scripts float64 }

func (w work) since(before work) (seconds float64) {
	return max(w.cpu-before.cpu, w.commands-before.commands, w.scripts-before.scripts)
}

// workDone returns the server's clock and its work. The time is zero if the server does not tell.
func (n *node) workDone(ctx context.Context) (time.Time, work) {
	pipe := n.client.Pipeline()
	portrait := pipeSections(ctx, pipe, "cpu", "commandstats")
	if _, err := pipe.Exec(ctx); err != nil {
		return time.Time{}, work{}
	}
	return portrait.clock.Val(), workIn(portrait.fields())
}

// workIn adds up the fields of INFO.
func workIn(fields map[string]string) (total work) {
	for name, value := range fields {
		if name == "used_cpu_user_main_thread" || name == "used_cpu_sys_main_thread" {
			spent, _ := strconv.ParseFloat(value, 64) // the server's own number
			total.cpu += spent
		}
		if _, rest, isCommand := strings.Cut(value, ",usec="); isCommand {
			text, _, _ := strings.Cut(rest, ",")
			micros, _ := strconv.ParseFloat(text, 64)
			switch strings.TrimSuffix(name, "_ro") {
			case "cmdstat_eval", "cmdstat_evalsha", "cmdstat_fcall", "cmdstat_exec":
				total.scripts += micros / 1e6
			default:
				total.commands += micros / 1e6
			}
		}
	}
	return total
}
