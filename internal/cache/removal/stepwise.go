package removal

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/quiescehq/quiesce/client/api"
)

// During an unfinished upgrade, the client pauses the cache, removes its keys and its former keys, and discards its mapping. The mapping
// goes last, so a removal that was interrupted can be repeated. If the cleanup is refused or fails, the removal ends its pause. A pause
// that an operator has made is never changed.

// pauseTag is the reason of a removal's pause. It must not change, because a later run recognizes the pause by it.
const pauseTag = "cache rm"

func (r Remover) removeStepwise(ctx context.Context, asked Request) (formerKeysStay bool, err error) {
	if !asked.Keys {
		return false, r.discard(ctx, asked)
	}
	if err := r.removeKeys(ctx, asked); err != nil {
		return false, r.resumeAfter(ctx, asked.Name, err)
	}

	former, err := r.formerKeysOf(ctx, asked)
	if err == nil {
		formerKeysStay, err = r.RemoveFormerKeys(ctx, former)
	}
	if err != nil {
		return false, &KeysError{FormerKeysLeft, err}
	}
	return formerKeysStay, r.discard(ctx, asked)
}

func (r Remover) removeKeys(ctx context.Context, asked Request) (err error) {
	if err := r.pause(ctx, asked.Name); err != nil {
		return err
	}

	cleanup := CleanupOf(asked.Name, asked.Spec)
	var done api.Cleanup
	if asked.Cleanup == 0 {
		done, err = r.runCleanup(ctx, cleanup)
	} else {
		done, err = r.awaitCleanup(ctx, asked.Cleanup, cleanup)
	}
	if err == nil {
		r.reportKeys(done)
	}
	return err
}

// resumeAfter ends the pause after an error of removeKeys, unless the cleanup may still be running.
func (r Remover) resumeAfter(ctx context.Context, name string, cause error) *KeysError {
	_, isUnfinished := errors.AsType[*UnfinishedError](cause)
	if isUnfinished || r.isInterrupted(ctx, cause) {
		return &KeysError{Paused, cause}
	}
	if err := r.resume(ctx, name); err != nil {
		return &KeysError{Paused, cause}
	}
	return &KeysError{Resumed, cause}
}

// isInterrupted reports whether an error leaves the result of a request unknown.
func (r Remover) isInterrupted(ctx context.Context, err error) bool {
	_, hasFailed := errors.AsType[*FailedError](err)
	return !hasFailed && (ctx.Err() != nil || r.IsUnanswered(err))
}

func (r Remover) discard(ctx context.Context, asked Request) error {
	path := "/v1/mappings/" + url.PathEscape(asked.Name)
	var m api.Mapping
	if err := r.Call(ctx, http.MethodGet, path, nil, &m); err != nil {
		return err
	}
	if err := r.Call(ctx, http.MethodPost, path+"/discard", nil, nil); err != nil {
		return err
	}
	r.reportRemoved(asked, m.Pending+m.Dead)
	return nil
}

func (r Remover) pause(ctx context.Context, name string) error {
	existing, err := r.pauseOf(ctx, name)
	if err == nil && existing == nil {
		pause := api.PauseOutbox{OutboxScope: api.OutboxScope{Mapping: name}, Reason: pauseTag}
		err = r.Call(ctx, http.MethodPost, "/v1/outbox/pause", pause, nil)
	}
	return err
}

// resume ends the pause of a cache if a removal has made it.
func (r Remover) resume(ctx context.Context, name string) error {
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
