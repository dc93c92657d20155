package removal

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// DeliveriesEndWithin is the default deadline of a batch, after which Redis refuses its writes.
const DeliveriesEndWithin = 5 * time.Second

// Remover has the functions by which a program reaches the cluster and its user. All of them must be set.
type Remover struct {
	// Call sends a request to the API.
	Call func(ctx context.Context, method, path string, body, answer any) error
	// AwaitRemoval reads the status of a cache while it has the reason removing, and returns the error of the last read. It also
	// returns an error if the program cannot wait any longer.
	AwaitRemoval func(ctx context.Context, name string) error
	// IsRefusal reports whether an error is a refusal with the code.
	IsRefusal func(error, api.Code) bool
	// IsUnanswered reports whether an error of Call means that the cluster has not answered.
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
}

// State is what a failed removal has left of a cache.
type State int

// The states of a cache whose keys could not be removed.
const (
	Unchanged       State = iota // the removal has not begun
	TriggersDropped              // the same, but its triggers are gone if it had any
	Removing                     // the leader goes on with the removal
	Resumed                      // the cache is delivered again; the triggers and some keys may be gone
)

// KeysError means that a cache still exists, because its keys could not be removed.
type KeysError struct {
	State State
	Err   error
}

func (e *KeysError) Error() string { return e.Err.Error() }
func (e *KeysError) Unwrap() error { return e.Err }

// Begun is a removal that [Remover.Begin] has begun.
type Begun struct {
	Request
	accepted api.CacheRemoval
}

// CleanupOf returns the request that removes the present keys of a cache, once its last deliveries have ended.
func CleanupOf(name string, spec mapping.Spec) api.NewCleanup {
	return api.NewCleanup{Target: spec.Target, Patterns: spec.KeyPatterns(), Mapping: name,
		DelayMs: uint64(DeliveriesEndWithin.Milliseconds()), Reason: "cache rm " + name}
}

// Begin drops the triggers of a cache, and hands its removal to the leader.
func (r Remover) Begin(ctx context.Context, asked Request) (*Begun, error) {
	left := Unchanged
	if asked.DropTriggers != nil {
		if err := r.dropTriggers(ctx, asked); err != nil {
			return nil, err
		}
		left = TriggersDropped
	}

	begun := &Begun{Request: asked}
	path := fmt.Sprintf("%s?keys=%t&owns_prefix=%t&keep_triggers=true", cachePath(asked.Name), asked.Keys, asked.AllOwned)
	err := r.Call(ctx, http.MethodDelete, path, nil, &begun.accepted)
	switch {
	case err == nil:
		return begun, nil
	case r.IsUnanswered(err):
		return nil, err
	}
	return nil, &KeysError{left, err}
}

// Finish waits for the end of a removal. It reports whether former keys are still in Redis although the request has asked for their
// removal.
func (r Remover) Finish(ctx context.Context, begun *Begun) (formerKeysStay bool, err error) {
	if begun.Keys {
		if err := r.awaitKeys(ctx, begun); err != nil {
			return false, err
		}
		formerKeysStay = r.reportFormerKeys(ctx, begun)
	}
	r.reportRemoved(begun.Request, begun.accepted.Events)
	return formerKeysStay, nil
}

// awaitKeys returns an error unless the leader has removed the cache and its present keys.
func (r Remover) awaitKeys(ctx context.Context, begun *Begun) error {
	err := r.AwaitRemoval(ctx, begun.Name)
	isGone := r.IsRefusal(err, api.CodeMappingNotFound)
	if err != nil && !isGone {
		return &KeysError{Removing, err}
	}

	var keys api.Cleanup
	err = r.Call(ctx, http.MethodGet, CleanupPath(begun.accepted.Cleanup), nil, &keys)
	switch {
	case err != nil && isGone:
		r.Step("warning", "cannot read how many keys were removed: %s", r.Describe(err))
	case err != nil:
		return &KeysError{Resumed, err}
	case keys.State == api.CleanupDone:
		r.reportKeys(keys)
	case isGone: // somebody has removed it without its keys
		return &FailedError{keys}
	default:
		return &KeysError{Resumed, &FailedError{keys}}
	}
	return nil
}

func (r Remover) reportKeys(done api.Cleanup) {
	r.Step("keys", "removed %s from %s", text.Thousands(done.Removed), done.Target)
	if done.Spared > 0 {
		r.Step("keys", "left %s that this cache has not written; quiesce cleanup new --target %s --pattern %s counts what is left, and removes it with --yes",
			text.Count(done.Spared, "key"), done.Target, text.Shell(done.Patterns[0]))
	}
}

// reportFormerKeys returns no error, because the cache is gone in any case.
func (r Remover) reportFormerKeys(ctx context.Context, begun *Begun) (someStay bool) {
	for _, id := range begun.accepted.FormerCleanups {
		var cleanup api.Cleanup
		err := r.Call(ctx, http.MethodGet, CleanupPath(id), nil, &cleanup)
		if err == nil && cleanup.State == api.CleanupDone {
			r.Step("keys", "removed %s %s in %s", text.Count(cleanup.Removed, "former key"), strings.Join(cleanup.Patterns, ", "), cleanup.Target)
		}
	}

	left, err := r.formerKeysOf(ctx, begun.Request)
	if err != nil {
		r.Step("warning", "cannot read whether former keys are left: %s", r.Describe(err))
	}
	for _, f := range left {
		r.reportStaying(f)
	}
	return len(left) > 0
}

func (r Remover) reportRemoved(asked Request, events int) {
	r.Step("cache", "%s is removed, with its schedule and %s", asked.Name, text.Count(uint64(events), "waiting event"))
	if !asked.Keys {
		r.Step("keys", "%s stay in %s, and are no longer updated", strings.Join(asked.Spec.KeyPatterns(), ", "), asked.Spec.Target)
	}
}

// dropTriggers first checks that the user may remove the keys, because a refusal cannot bring the triggers back.
func (r Remover) dropTriggers(ctx context.Context, asked Request) error {
	if asked.Keys {
		if err := r.tryCleanup(ctx, asked); err != nil {
			return &KeysError{Unchanged, err}
		}
	}
	return asked.DropTriggers(ctx)
}

// tryCleanup returns an error if the user may not remove the keys. It asks the cluster to count them later, and cancels that.
func (r Remover) tryCleanup(ctx context.Context, asked Request) error {
	trial := CleanupOf(asked.Name, asked.Spec)
	trial.DelayMs = uint64(time.Minute.Milliseconds())
	trial.DryRun = true
	trial.Reason = "check for " + trial.Reason

	var made api.CleanupID
	if err := r.Call(ctx, http.MethodPost, "/v1/cleanups", trial, &made); err != nil {
		return err
	}
	err := r.Call(ctx, http.MethodGet, CleanupPath(made.ID), nil, nil)
	_ = r.Call(ctx, http.MethodPost, CleanupPath(made.ID)+"/cancel", nil, nil) // a count that runs does no harm
	return err
}

func cachePath(name string) string { return "/v1/caches/" + url.PathEscape(name) }
