package history

import "fmt"

// Use is one request with an access token that is revoked at some time.
type Use struct {
	Call, Return int64
	Allowed      bool
}

// CheckRevocation returns an error unless there is a moment at which the token can have ended. This moment must be
// between the call and the return of the revocation, after the call of each allowed request, and before the return of
// each refused one.
func CheckRevocation(uses []Use, call, end int64) error {
	lastAllowed, firstRefused := call, end
	for _, u := range uses {
		if u.Allowed {
			lastAllowed = max(lastAllowed, u.Call)
		} else {
			firstRefused = min(firstRefused, u.Return)
		}
	}
	if lastAllowed > firstRefused {
		return fmt.Errorf("%w: of %d requests with a token that was revoked from %d to %d, one that was sent at %d was allowed, though the token had ended by %d",
			errImpossible, len(uses), call, end, lastAllowed, firstRefused)
	}
	return nil
}
