package fence

import (
	"errors"
	"fmt"
)

var (
	// ErrFenced means that the resource has seen a higher token: the lock was lost. *FencedError holds both.
	ErrFenced = errors.New("a later holder of the lock has written")
	// ErrToken means that a number is not a valid token: it is 0, as from a lock that was never granted, or above
	// TokenMax.
	ErrToken = errors.New("no valid token")
	// ErrNoRow means that there is no row to store the token in.
	ErrNoRow = errors.New("no such row")
	// ErrManyRows means that the key columns do not identify one row.
	ErrManyRows = errors.New("the key matches several rows")
	// ErrKey means that a row's key or a name cannot be used.
	ErrKey = errors.New("invalid key")
	// ErrIdentifier means that the name of a schema, table or column cannot be used.
	ErrIdentifier = errors.New("invalid identifier")
	// ErrNoTransaction means that AdvanceIn was given a pool or a connection.
	ErrNoTransaction = errors.New("a fence needs a transaction")
	// ErrStatement means that Update was given nothing to set.
	ErrStatement = errors.New("nothing to set")
	// ErrCommitUnknown means that the server did not confirm a commit: the transaction was applied completely or not at
	// all.
	ErrCommitUnknown = errors.New("the commit was not confirmed")
)

// TokenMax is the highest token. JSON and Lua represent numbers as doubles, which are exact up to here.
const TokenMax = 1<<53 - 1

// CheckToken returns ErrToken if a number cannot be a token.
func CheckToken(token uint64) error {
	if token == 0 || token > TokenMax {
		return fmt.Errorf("%w: %d", ErrToken, token)
	}
	return nil
}

// FencedError is an ErrFenced with both tokens.
type FencedError struct {
	Token uint64 // the caller's
	Seen  uint64 // the stored one, of a later holder
}

func (e *FencedError) Error() string {
	return fmt.Sprintf("%v: token %d was seen, ours is %d", ErrFenced, e.Seen, e.Token)
}

// Is makes errors.Is(err, ErrFenced) true.
func (e *FencedError) Is(target error) bool { return target == ErrFenced }
