package rediscache

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// A guard has two purposes. It orders writes, and it tells a reader of the Go SDK that a row has just changed, so that the reader
// loads it from the primary. Removals need no order, and the writes of an epoch have one. For those, a guard takes memory in vain
// unless such a reader exists. The SDK takes its leases with a script, so a server that does not know that script has no such reader.

// Readers says who may depend on the guard of a write. A guard that exists already, such as a reader's lease, is always respected
// and updated.
type Readers uint8

const (
	// AnyReaders means that the guard is always written.
	AnyReaders Readers = iota
	// SDKReaders means that it is written only if a reader of the SDK uses the server.
	SDKReaders
	// OwnReaders is for keys that an application's own code or framework fills. Even if the SDK uses the server, an absent key
	// gets a guard only outside of bulk changes.
	OwnReaders
)

// leaseScripts has the digests of the SDK's scripts for leases, in all releases. (TestReaders_OfTheSDKAreNoticed)
var leaseScripts = []string{"90f5fd0f4d02b0e61bf4293502f99d6e35cb27d0", "cf3e6f98245ac5aeac7651a40572ed67ff2a547e", "0c5d21f1dd59a8ca3967ea0e34061fd85eaa9730",
	"e0b71eb88f82802f3871c3f5ff44a4151e440991"}

// sdkReaders records whether a reader of the SDK has been seen on a target.
type sdkReaders struct {
	seen   atomic.Bool // once, because a server forgets its scripts when it restarts
	unseen refusal     // of SCRIPT EXISTS
	hints  hints
}

// The rules of the apply script on which keys get a new guard.
const (
	guardAll    = "all"
	guardCached = "cached" // only the keys that exist
	guardNone   = "none"
)

// guardsFor returns the rule for some writes. If a key may be left without a guard, it first leaves a hint for the readers.
func (p *part) guardsFor(ctx context.Context, writes []Guarded, bulk bool) string {
	if len(writes) == 0 || writes[0].Readers == AnyReaders || p.over != nil {
		return guardAll
	}
	rule := guardAll
	switch {
	case !p.mayHaveSDKReaders(ctx):
		rule = guardNone
	case writes[0].Readers == OwnReaders && bulk:
		rule = guardCached
	case !p.memory.isNearlyFull():
		return guardAll
	}

	err := p.target.hintUnguarded(ctx, p.layout, writes[0].Prefixes)
	if err != nil && rule == guardCached { // only guards can reach the readers now
		return guardAll
	}
	return rule
}

func (p *part) mayHaveSDKReaders(ctx context.Context) bool {
	sdk := &p.target.sdk
	if sdk.seen.Load() || sdk.unseen.recent() {
		return true
	}
	known, err := p.conn.ScriptExists(ctx, leaseScripts...).Result()
	sdk.unseen.note(ctx, err)
	if slices.Contains(known, true) {
		sdk.seen.Store(true)
	}
	return err != nil || sdk.seen.Load()
}

// isReply reports whether the server has answered with an error.
func isReply(err error) bool {
	_, is := errors.AsType[redis.Error](err)
	return is
}
