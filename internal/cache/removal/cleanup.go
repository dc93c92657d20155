package removal

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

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
