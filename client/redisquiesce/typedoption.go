package redisquiesce

import (
	"errors"
	"fmt"
	"time"
)

const (
	absentForDefault  = 5 * time.Second
	checkShareDefault = 0.01
)

// TypedOption configures a [Typed].
type TypedOption func(*typedOptions)

type typedOptions struct {
	notFound   error // of the load
	absent     error // of Get
	absentFor  time.Duration
	checkShare float64
	version    string
}

// NotFound names the error with which the load says that there is no row, such as gorm.ErrRecordNotFound or sql.ErrNoRows.
// [ErrNotFound] always says that.
func NotFound(err error) TypedOption {
	return func(o *typedOptions) {
		o.notFound = err
		o.absent = fmt.Errorf("%w: %w", ErrNotFound, err)
	}
}

// AbsentFor sets how long the absence of a row is cached: 5 s by default, and not at all with 0. The absence of a text is
// cached only if that is ASCII in lower case.
func AbsentFor(d time.Duration) TypedOption { return func(o *typedOptions) { o.absentFor = d } }

// CheckShare sets the share of the hits that are compared with a new load in the background: 0.01 by default, and at most one
// each second. A stale key is removed, counted and logged. Use 0 for a load whose result varies although no row changes.
func CheckShare(share float64) TypedOption { return func(o *typedOptions) { o.checkShare = share } }

// Version makes the values of every other version misses. Change it when the load changes and its type does not, as with
// another Preload.
func Version(version string) TypedOption { return func(o *typedOptions) { o.version = version } }

func collectTyped(options []TypedOption) (typedOptions, error) {
	o := typedOptions{notFound: ErrNotFound, absent: ErrNotFound, absentFor: absentForDefault, checkShare: checkShareDefault}
	for _, change := range options {
		change(&o)
	}
	switch {
	case o.notFound == nil:
		return o, errors.New("NotFound needs an error")
	case o.absentFor != 0 && o.absentFor < time.Millisecond:
		return o, fmt.Errorf("AbsentFor(%s) must be 0 or at least a millisecond", o.absentFor)
	case o.checkShare < 0 || o.checkShare > 1:
		return o, fmt.Errorf("CheckShare(%v) must be between 0 and 1", o.checkShare)
	}
	return o, nil
}
