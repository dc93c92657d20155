package catalog

import (
	"cmp"
	"context"
	"errors"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// Errors of [Mappings], besides [mapping.InvalidError].
var (
	ErrSourceUnreachable = errors.New("source unreachable")
	ErrTargetUnreachable = errors.New("target unreachable")
	ErrTableChanged      = errors.New("the cache does not fit its table")
)

// PublicReason returns a class of failure, or else quotes MySQL. It never returns the driver's text, which may contain addresses and
// accounts.
func PublicReason(err error) string {
	if failure := address.FailureOf(err); failure != nil {
		return failure.Text
	}
	for _, class := range []error{mysql.ErrLocked, mysql.ErrTooSlow, mysql.ErrAccountLimit, mysql.ErrUnreachable,
		mysql.ErrDenied, mysql.ErrNotPrimary, rediscache.ErrUnreachable, rediscache.ErrDenied, rediscache.ErrNotPrimary,
		rediscache.ErrConfig} {
		if errors.Is(err, class) {
			return class.Error()
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "no answer in time"
	}
	return cmp.Or(mysql.QuoteError(err), "failed")
}

// unreachable is ErrSourceUnreachable or ErrTargetUnreachable with a text that anybody may read.
type unreachable struct{ class, cause error }

func (e unreachable) Error() string   { return e.class.Error() + ": " + PublicReason(e.cause) }
func (e unreachable) Unwrap() []error { return []error{e.class, e.cause} }
