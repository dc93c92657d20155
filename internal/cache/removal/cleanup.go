package removal

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// UnfinishedError means that the program could not wait for the end of a cleanup, which goes on. See [Request].Cleanup.
type UnfinishedError struct{ Cleanup uint64 }

func (e *UnfinishedError) Error() string {
	return fmt.Sprintf("cleanup %d is still running", e.Cleanup)
}

// FailedError means that a cleanup has failed or was cancelled.
type FailedError struct{ Cleanup api.Cleanup }

func (e *FailedError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("cleanup %d is %s: %s", e.Cleanup.ID, e.Cleanup.State, e.Cleanup.Why), ": ")
}

// CleanupPath returns the path of a cleanup in the API.
func CleanupPath(id uint64) string { return fmt.Sprint("/v1/cleanups/", id) }

// HasEnded reports whether a cleanup is done, has failed or was cancelled.
func HasEnded(x api.Cleanup) bool {
	return x.State != api.CleanupWaiting && x.State != api.CleanupRunning
}

func (r Remover) runCleanup(ctx context.Context, asked api.NewCleanup) (api.Cleanup, error) {
	id, err := r.beginCleanup(ctx, asked)
	if err != nil {
		return api.Cleanup{}, err
	}
	return r.awaitCleanup(ctx, id, asked)
}

func (r Remover) beginCleanup(ctx context.Context, asked api.NewCleanup) (id uint64, err error) {
	var made api.CleanupID
	err = r.Call(ctx, http.MethodPost, "/v1/cleanups", asked, &made)
	return made.ID, err
}

// awaitCleanup returns an error unless the cleanup is done.
func (r Remover) awaitCleanup(ctx context.Context, id uint64, asked api.NewCleanup) (api.Cleanup, error) {
	last, err := r.Await(ctx, id, asked)
	switch {
	case err != nil, last.State == api.CleanupDone:
		return last, err
	case HasEnded(last):
		return last, &FailedError{last}
	}
	return last, &UnfinishedError{id}
}
