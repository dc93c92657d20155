package client

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// noRoomPause is the time between two registrations while the cluster has no room. The cluster may store each refusal
// for a while, so a fleet that asked every second would fill it further.
const noRoomPause = 5 * time.Second

// ownMistake reports whether the cluster has refused a registration for a reason that lies with the application: the
// request is invalid, or its access token or address is not accepted. Every other failure can end without a change of
// the application, so it must not keep the application from starting. That includes codes that this version does not
// know, and answers of a proxy.
func ownMistake(err error) bool {
	var refused *Error
	if !errors.As(err, &refused) {
		return !unanswered(err) // the request could not be encoded
	}
	switch refused.Code {
	case api.CodeHeadersTooLarge, api.CodeTokenNeeded, api.CodeTokenInvalid, api.CodeForbidden, api.CodeHostUnknown:
		return true
	}
	return invalidRequest(err)
}

// invalidRequest reports whether the cluster has refused a request for its arguments, which no operator can change.
func invalidRequest(err error) bool {
	var refused *Error
	return errors.As(err, &refused) &&
		slices.Contains([]api.Code{api.CodeMalformed, api.CodeInvalid, api.CodeBodyTooLarge, api.CodeURITooLong}, refused.Code)
}

// noRoom reports whether the cluster has refused a request because one of its limits is reached.
func noRoom(err error) bool {
	var refused *Error
	return errors.As(err, &refused) && refused.Code != "" && refused.Status == http.StatusTooManyRequests
}

// refusedByNode reports whether a node has given a final refusal, which shows that the cluster can be reached.
func refusedByNode(err error) bool {
	var refused *Error
	return errors.As(err, &refused) && refused.Code != "" && !unanswered(err)
}

// pauseAfterRefusal returns how much longer than usual an instance waits before it tries to register again.
func pauseAfterRefusal(err error) time.Duration {
	var refused *Error
	switch {
	case !errors.As(err, &refused):
		return 0
	case noRoom(err):
		return max(refused.RetryAfter, jittered(noRoomPause))
	}
	return refused.RetryAfter
}
