package removal

import (
	"context"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// pauseTag is the reason of a removal's pause. It must not change, because a later run recognizes the pause by it.
const pauseTag = "cache rm"

// Pause stops the deliveries of a cache, and returns a time since which they are stopped. A caller that removes several caches can
// pause all of them first, so that their last deliveries are awaited only once.
func (r Remover) Pause(ctx context.Context, name string) (time.Time, error) {
	existing, err := r.pauseOf(ctx, name)
	if err == nil && existing == nil {
		pause := api.PauseOutbox{OutboxScope: api.OutboxScope{Mapping: name}, Reason: pauseTag}
		err = r.Call(ctx, http.MethodPost, "/v1/outbox/pause", pause, nil)
	}
	return time.Now(), err
}

// Resume ends the pause of a cache if [Remover.Pause] has made it.
func (r Remover) Resume(ctx context.Context, name string) error {
	existing, err := r.pauseOf(ctx, name)
	if err != nil || existing == nil || existing.Reason != pauseTag {
		return err
	}
	return r.Call(ctx, http.MethodPost, "/v1/outbox/resume", existing.OutboxScope, nil)
}

// pauseOf returns nil if a cache has no pause of its own.
func (r Remover) pauseOf(ctx context.Context, name string) (*api.OutboxPause, error) {
	var stats api.OutboxStats
	if err := r.Call(ctx, http.MethodGet, "/v1/outbox/stats", nil, &stats); err != nil {
		return nil, err
	}
	for _, pause := range stats.Pauses {
		if pause.Mapping == name {
			return &pause, nil
		}
	}
	return nil, nil
}
