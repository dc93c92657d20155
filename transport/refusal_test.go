package transport

import (
	"log/slog"
	"testing"
	"time"
)

func TestRefusal_IsAWarningOnlyNowAndThen(t *testing.T) {
	t.Parallel()
	tr := &Transport{cfg: Config{RemindEvery: time.Hour}, refusals: map[Reason]time.Time{}}
	const one, another = ReasonNone + 1, ReasonNone + 2
	for i, step := range []struct {
		reason Reason
		want   slog.Level
	}{{one, slog.LevelWarn}, {one, slog.LevelDebug}, {another, slog.LevelWarn}} {
		if got := tr.levelOfRefusal(step.reason); got != step.want {
			t.Errorf("refusal %d has the level %v, want %v", i, got, step.want)
		}
	}
}
