package removal

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// deliveriesEndWithin is the default deadline of a batch, after which Redis refuses its writes.
const deliveriesEndWithin = 5 * time.Second

// Remover has the functions by which a program reaches the cluster and its user. All of them must be set.
type Remover struct {
	// Call sends a request to the API.
	Call func(ctx context.Context, method, path string, body, answer any) error
	// Await returns a cleanup when it has ended, or when the program cannot wait any longer.
	Await func(ctx context.Context, id uint64, asked api.NewCleanup) (api.Cleanup, error)
	// IsUnanswered reports whether an error of Call or Await means that the cluster has not answered.
	IsUnanswered func(error) bool
	// Describe returns an error as a sentence.
	Describe func(error) string
	// Step tells the user what was done.
	Step func(name, format string, args ...any)
}

// Request names a cache, and what is removed with it.
type Request struct {
	Name string
	Spec mapping.Spec

	Keys     bool // its keys and its former keys are removed too
	AllOwned bool // the user has said that no other program has keys like the former ones

	DropTriggers func(context.Context) error // nil if there are no triggers to drop

	PausedAt time.Time // the result of an earlier [Remover.Pause], or zero
	Cleanup  uint64    // the cleanup of an earlier [UnfinishedError], or 0
}

// State is what a failed removal has left of a cache.
type State int

// The states of a cache whose keys could not be removed.
const (
	Unchanged      State = iota // the removal has not begun
	Resumed                     // the removal has ended its pause; the triggers and some keys may be gone
	Paused                      // the cleanup may still be running
	FormerKeysLeft              // the cache is paused, and its present keys are gone
)

// KeysError means that a cache still exists, because its keys could not be removed.
type KeysError struct {
	State State
	Err   error
}

func (e *KeysError) Error() string { return e.Err.Error() }
func (e *KeysError) Unwrap() error { return e.Err }

// Remove removes a cache. It reports whether former keys are still in Redis although the request has asked for their removal.
func (r Remover) Remove(ctx context.Context, asked Request) (formerKeysStay bool, err error) {
	hasBegun := !asked.PausedAt.IsZero() || asked.Cleanup != 0
	if asked.Keys && !hasBegun {
		if err := r.tryCleanup(ctx, asked); err != nil {
			return false, &KeysError{Unchanged, err}
		}
	}
	if asked.DropTriggers != nil {
		if err := asked.DropTriggers(ctx); err != nil {
			return false, err
		}
	}
	if asked.Keys {
		if err := r.removeKeys(ctx, asked); err != nil {
			return false, r.resumeAfter(ctx, asked.Name, err)
		}
		formerKeysStay, err = r.removeFormerKeysOf(ctx, asked)
		if err != nil {
			return false, &KeysError{FormerKeysLeft, err}
		}
	}
	return formerKeysStay, r.discard(ctx, asked)
}

func (asked Request) newCleanup(delay time.Duration) api.NewCleanup {
	return api.NewCleanup{Target: asked.Spec.Target, Patterns: asked.Spec.KeyPatterns(), Mapping: asked.Name,
		DelayMs: uint64(max(0, delay).Milliseconds()), Reason: "cache rm " + asked.Name}
}

// tryCleanup returns an error if the user may not remove the keys. It asks the cluster to count them later, and cancels that.
func (r Remover) tryCleanup(ctx context.Context, asked Request) error {
	trial := asked.newCleanup(time.Minute)
	trial.DryRun = true
	trial.Reason = "check for " + trial.Reason
	id, err := r.beginCleanup(ctx, trial)
	if err != nil {
		return err
	}
	err = r.Call(ctx, http.MethodGet, CleanupPath(id), nil, nil)
	_ = r.Call(ctx, http.MethodPost, CleanupPath(id)+"/cancel", nil, nil) // a count that runs does no harm
	return err
}

func (r Remover) removeKeys(ctx context.Context, asked Request) (err error) {
	if asked.PausedAt.IsZero() {
		asked.PausedAt, err = r.Pause(ctx, asked.Name)
		if err != nil {
			return err
		}
	}
	cleanup := asked.newCleanup(deliveriesEndWithin - time.Since(asked.PausedAt))
	var done api.Cleanup
	if asked.Cleanup == 0 {
		done, err = r.runCleanup(ctx, cleanup)
	} else {
		done, err = r.awaitCleanup(ctx, asked.Cleanup, cleanup)
	}
	if err == nil {
		r.Step("keys", "removed %s from %s", text.Thousands(done.Removed), asked.Spec.Target)
	}
	return err
}

// resumeAfter ends the pause after an error of removeKeys, unless the cleanup may still be running.
func (r Remover) resumeAfter(ctx context.Context, name string, cause error) *KeysError {
	_, isUnfinished := errors.AsType[*UnfinishedError](cause)
	if isUnfinished || r.isInterrupted(ctx, cause) {
		return &KeysError{Paused, cause}
	}
	if err := r.Resume(ctx, name); err != nil {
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
	r.Step("mapping", "%s is removed, with its schedule and %s", asked.Name, text.Count(uint64(m.Pending+m.Dead), "waiting event"))
	if !asked.Keys {
		r.Step("keys", "%s stay in %s, and are no longer updated", strings.Join(asked.Spec.KeyPatterns(), ", "), asked.Spec.Target)
	}
	return nil
}
