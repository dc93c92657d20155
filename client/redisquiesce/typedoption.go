package redisquiesce

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	absentForDefault  = 5 * time.Second
	maxStaleDefault   = 5 * time.Second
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
	dependsOn  []string
	codec      any // an ownCodec, or nil

	allowStale time.Duration
	maxStale   time.Duration
	strict     bool
	boundAsked bool // by an option, so that it also holds for a client that is not attached
}

// MaxStale sets how old a value may be when the cluster is away or behind: 5 s by default. 0 turns the bound off, and so does a
// client that is not attached, unless you pass this option or [Strict].
//
// While the cluster's watermark is older than d, each key that is read is loaded once in that time. If that load meets an outage, is slow, or
// finds no free slot of [ExtraLoads] in time, the caller gets the old value, and a metric counts it. A healthy watermark is up to 2.5 s old, so a
// shorter bound causes loads all the time.
func MaxStale(d time.Duration) TypedOption {
	return func(o *typedOptions) {
		o.maxStale = d
		o.boundAsked = true
	}
}

// Strict is for rights and balances. While the watermark is older than [MaxStale], a strict cache loads each time, and returns the
// load's error instead of an old value. It also loads after [client.App.ReadYourWrites] has answered a write without a barrier, on
// any instance with the same Redis, until the watermark has passed that write.
func Strict() TypedOption {
	return func(o *typedOptions) {
		o.strict = true
		o.boundAsked = true
	}
}

// DependsOn makes a value a miss as soon as the cluster has removed one of some other keys, such as "any:articles". It is for pages,
// searches, counts and joins, which no single row can name. Adopt each such key for the tables that the load reads. A key may have
// columns of the cache's own template, as in "category:{category_id}:any".
//
// The cache's own template then need not be adopted. The option may be given several times. The cache stores tokens under
// these keys, so only typed caches may read or fill them.
func DependsOn(templates ...string) TypedOption {
	return func(o *typedOptions) { o.dependsOn = append(o.dependsOn, templates...) }
}

// NotFound names the error with which the load says that there is no row, such as gorm.ErrRecordNotFound or sql.ErrNoRows.
// [ErrNotFound] always says that.
func NotFound(err error) TypedOption {
	return func(o *typedOptions) {
		o.notFound = err
		o.absent = fmt.Errorf("%w: %w", ErrNotFound, err)
	}
}

// AbsentFor sets how long the absence of a row is cached: 5 s by default, and not at all with 0.
func AbsentFor(d time.Duration) TypedOption { return func(o *typedOptions) { o.absentFor = d } }

// CheckShare sets the share of the hits that are compared with a new load in the background: 0.01 by default, and at most one
// each second. A stale key is removed, counted and logged. Use 0 for a load whose result varies although no row changes.
func CheckShare(share float64) TypedOption { return func(o *typedOptions) { o.checkShare = share } }

// Version makes the values of every other version misses. Change it when the load changes and its type does not, as with
// another Preload.
func Version(version string) TypedOption { return func(o *typedOptions) { o.version = version } }

func collectTyped(options []TypedOption) (typedOptions, error) {
	o := typedOptions{notFound: ErrNotFound, absent: ErrNotFound, absentFor: absentForDefault, checkShare: checkShareDefault, maxStale: maxStaleDefault}
	for _, change := range options {
		change(&o)
	}
	o.dependsOn = slices.Compact(slices.Sorted(slices.Values(o.dependsOn)))

	switch {
	case o.maxStale != 0 && o.maxStale < time.Millisecond:
		return o, fmt.Errorf("MaxStale(%s) must be 0 or at least a millisecond, as in 5*time.Second", o.maxStale)
	case o.maxStale == 0 && o.strict:
		return o, errors.New("MaxStale(0) turns off the bound that Strict needs; leave one of them out")
	case o.allowStale != 0 && o.allowStale < time.Millisecond:
		return o, fmt.Errorf("AllowStale(%s) must be 0 or at least a millisecond, as in time.Second", o.allowStale)
	case o.allowStale > 0 && o.strict:
		return o, errors.New("AllowStale returns the stale values that Strict forbids; leave one of them out")
	case o.notFound == nil:
		return o, errors.New("NotFound needs an error")
	case o.absentFor != 0 && o.absentFor < time.Millisecond:
		return o, fmt.Errorf("AbsentFor(%s) must be 0 or at least a millisecond", o.absentFor)
	case o.checkShare < 0 || o.checkShare > 1:
		return o, fmt.Errorf("CheckShare(%v) must be between 0 and 1", o.checkShare)
	}
	return o, nil
}
