package rediscache

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Target is one Redis: a server, a primary with sentinels, or a cluster. Its methods may be called from any goroutine.
type Target interface {
	KeyReader
	KeyWriter
	Sweeper
	Bookkeeper
	Inspector

	// Name returns the target's name, as in mappings, metrics and messages.
	Name() string

	// Kind returns the kind of deployment.
	Kind() Kind

	// FollowAddress finds out anew where the target's keys are, as an application would that starts now. It asks the sentinels,
	// or the cluster, or over a new connection the server at the address. Open connections would otherwise stay with a former
	// primary for as long as that accepts writes. An error means that the address of a standalone server takes no new connection.
	FollowAddress(ctx context.Context) error

	// InDatabase calls use with the target, or with a short-lived one for another database of the same server.
	InDatabase(number int, use func(Target) error) error

	// BeginFeed connects to every primary, and asks it to report the keys with a prefix from now on.
	BeginFeed(ctx context.Context, prefix string) (Feed, error)

	// Close closes the pools. Open batches fail with ErrBatchOver.
	Close() error
}

// KeyReader reads the keys of caches, and those of other programs.
type KeyReader interface {
	// Read returns the values of at most 1,000 keys, in the order of requests. If a key has another type than expected, the
	// result has its type but no value. The keys are not read at one instant; only a key's value and TTL are read close
	// together. So callers must confirm differences. Hashes have all their fields, in any order. If one server fails, Read
	// returns no values at all.
	Read(ctx context.Context, requests []KeyRequest) ([]mapping.Actual, error)

	// WithoutAbsent returns the keys that may exist. It takes one round trip, and reads no value.
	WithoutAbsent(ctx context.Context, keys []string) (rest []string, err error)

	// Guards returns the state of at most 1,000 guards, in the given order.
	Guards(ctx context.Context, guards []string) ([]GuardState, error)

	// Peek is [Target.Read] for keys that may be anything, such as a queue of a million jobs. It returns each key's own type, such
	// as list, the first PeekBytesMax of a string, and the fields of a small hash. It leaves out what the account may not read.
	Peek(ctx context.Context, keys []string) ([]mapping.Actual, error)

	// PeekTypes returns only the type and the expiry of each key.
	PeekTypes(ctx context.Context, keys []string) ([]mapping.Actual, error)
}

// KeyWriter writes the keys of caches, in batches.
type KeyWriter interface {
	// WriteAs sets the function that returns the id of the cluster whose fencing tokens the writes carry. It must be called before the first write.
	WriteAs(cluster func() string)

	// Begin opens a connection to each server of the keys, or to all servers if there are no keys, and reads the server's
	// clock. Apply must only write rows that were read after Begin returned. The caller must close the Batch.
	//
	// If a server of a cluster cannot serve, only its own keys are affected: Begin succeeds if another server can, and
	// Apply returns no outcome for these keys.
	Begin(ctx context.Context, keys []string) (Batch, error)

	// BeginInEpoch is [Target.Begin] for a batch whose writes are refused once another epoch has begun: see [Batch.InEpoch].
	// lastToken is the last token that the cluster has issued, as far as the caller knows.
	BeginInEpoch(ctx context.Context, keys []string, lastToken uint64) (Batch, error)

	// WhyWithoutEpochs returns why the batches of the target belong to no epoch, or "" if they do. It does not wait for the server.
	WhyWithoutEpochs() string

	// MayEvict reports whether the user has chosen that changes add keys to a full server.
	MayEvict() bool
}

// Sweeper lists keys.
type Sweeper interface {
	// BeginSweep opens one connection to every server. The caller must close the Sweep.
	BeginSweep(ctx context.Context) (Sweep, error)
}

// Bookkeeper reads and writes the records that Quiesce keeps in Redis: markers, watermarks, claims and epochs.
type Bookkeeper interface {
	// Markers reads the markers with the given keys. For each primary that has none of them, it adds one that is named for
	// the cluster.
	Markers(ctx context.Context, cluster string, keys []string) ([]Marker, error)

	// SwapMarker sets the value of a marker. An empty value removes the marker and the key of the epoch. It returns false if the
	// marker has changed since it was read, or if the server is no longer that of the identity.
	SwapMarker(ctx context.Context, id Identity, m Marker, value string) (bool, error)

	// SwapWatermarks replaces the text of a field in the watermarks beside a marker, also in a full Redis, and returns the text that the
	// field has now. It writes nothing if the field has another text than old. An empty text removes the field in any case.
	//
	// If the marker has changed since it was read, or the server is no longer that of the identity, the server may have lost writes.
	// SwapWatermarks then changes nothing, and returns old.
	SwapWatermarks(ctx context.Context, id Identity, m Marker, field, old, text string) (string, error)

	// ReadClaims reads the claims, and when some owners have renewed theirs. The text is only sent if it differs from the known one.
	ReadClaims(ctx context.Context, known Claims, owners []string) (Claims, error)

	// WriteClaims replaces the text, renews an owner's claims, and forgets the times of owners that are gone. An empty text removes
	// the hash. It returns false, and changes nothing, if the text has changed since it was read.
	WriteClaims(ctx context.Context, read Claims, text, owner string, gone []string) (bool, error)

	// RemoveEpochOf removes the key of the epoch that a former cluster has kept for one of its targets.
	RemoveEpochOf(ctx context.Context, cluster, target string) error
}

// Inspector finds out what the servers are, how they are doing, and what the account may do there. It changes nothing.
type Inspector interface {
	// Identity asks every primary for its identity.
	Identity(ctx context.Context) (Identity, error)

	// Fingerprint returns a text that two targets get if they use the same database on the same running servers.
	Fingerprint(ctx context.Context) (string, error)

	// Databases returns the target's own database, and then the others that have keys.
	Databases(ctx context.Context) ([]Database, error)

	// Latency returns the median of a few round trips to the slowest primary. It shows how busy a server is, because Redis
	// executes one command at a time.
	Latency(ctx context.Context) (time.Duration, error)

	// IsSaturated reports whether a primary works nearly all the time, so that commands wait for each other. Unlike [Target.Latency], that
	// does not depend on its distance. A server that does not respond, or hides its statistics, is not saturated.
	IsSaturated(ctx context.Context) bool

	// Check returns an error if the primaries cannot confirm writes as the configuration requires, in their present state:
	// ErrConfig with the reason. Begin already refuses configurations that can never work; replicas may connect later. It
	// includes [Target.CheckKind].
	Check(ctx context.Context) error

	// CheckKind returns ErrKind if the target is configured as a single server, and its identity is that of a cluster's node.
	CheckKind(identity Identity) error

	// CheckRoom returns a warning for each command that measures the memory, and that a primary refuses in scripts. It returns none if
	// no memory has to be kept free. The check changes nothing.
	CheckRoom(ctx context.Context, id Identity) (warnings []string, err error)

	// CheckScripts returns an error that wraps [ErrScripts] if a primary refuses scripts, or a command that those of every cache use.
	// A server may allow a command, and still refuse it in a script. The check changes nothing.
	CheckScripts(ctx context.Context) error

	// WithScriptsChecked adds [Target.CheckScripts] to an earlier check of the target, whose error it takes. If the server has refused
	// a command of that check, and refuses one in scripts too, it returns the error about scripts, which says what to do.
	WithScriptsChecked(ctx context.Context, earlier error) error

	// CheckWrites returns the error with which a primary refuses all writes, as it does when it cannot save to its disk. It changes
	// nothing, because it deletes a field of a key that does not exist.
	CheckWrites(ctx context.Context) error

	// MayWrite returns ErrDenied if the account may not write a key of a mapping and its guard. It changes nothing. Concurrent callers share
	// a round trip.
	MayWrite(ctx context.Context, m *mapping.Mapping, key string) error

	// Denied reports which of the commands that Quiesce can do without the account was last refused: SCRIPT EXISTS, and CLIENT NO-TOUCH.
	Denied() (scriptExists, noTouch bool)

	// Grants returns the command that gives an account the smallest rights for deliveries, comparisons and repairs of a
	// mapping: all commands that they send, also in scripts, on the mapping's keys and guards.
	Grants(account string, m *mapping.Mapping) string

	// AddedGrants returns the command that adds the permissions of [Target.Grants] to the target's own account, and revokes none.
	AddedGrants(m *mapping.Mapping) string

	// MarkerGrant returns the Redis command that lets the target's account use markers.
	MarkerGrant() []string
}

// Batch is one round of writes: Begin, then read the rows, then Apply. It has one connection to each server of its
// keys. It belongs to one goroutine.
type Batch interface {
	// InEpoch reports whether the batch belongs to an epoch. It does not after [Target.Begin], without [Target.WriteAs], and if the
	// account may not use markers. In a Redis Cluster, only [Batch.EnterTimedEpoch] decides that.
	InEpoch() bool

	// HasTimedEpochs reports whether the batch writes to a Redis Cluster. Redis then accepts its writes although another process leads. So if it
	// writes values, the caller must prove that it still leads, after it has read the rows and before Apply.
	HasTimedEpochs() bool

	// EnterTimedEpoch makes a batch of a Redis Cluster belong to an epoch if no stray write can arrive any more. The caller promises that the
	// Begin of each stray write was before lateWritesBegunBefore. The zero time means that it cannot promise that.
	EnterTimedEpoch(lateWritesBegunBefore time.Time)

	// Backdate reports whether the batch may write rows that were read after readAt, although that is before its Begin. It may if that
	// was recently, and its epoch had begun by then. The deadline then counts from readAt, and no key is written that was invalidated
	// since. The caller must know that this process has not written the keys since, either.
	Backdate(readAt time.Time) bool

	// Apply executes the writes that the guards allow, for at most 1,000 keys, on servers that Begin has connected to. The
	// outcomes are in the order of writes. Those that were read before an error are final. After an error, except
	// ErrInvalid, the Batch has ended for the keys of the failed server only. If several writes have the same key, the
	// highest token wins, in any order.
	Apply(ctx context.Context, writes []Guarded) ([]Outcome, error)

	// Invalidate removes at most 1,000 data keys, except those of another type than their Only, and makes later Applies
	// refuse writes whose Begin was earlier. Its errors are those of Apply. It is always safe to repeat.
	Invalidate(ctx context.Context, pairs []KeyPair) error

	// Close returns the connections to their pools, or closes those with outstanding replies. It may be called twice.
	Close()
}

// Sweep scans the keys of a target, one server after another, with one connection to each. It belongs to one goroutine,
// cannot be used after an error, and must be closed.
//
// A cursor is valid for one Life of the target: see [Sweep.Identity]. In another Life, keys are in another order.
type Sweep interface {
	// Identity returns the identity of the target. It is valid for the whole Sweep, because its connections end when a
	// server restarts.
	Identity() Identity

	// Size returns the number of keys that the target had when the Sweep began.
	Size() (keys uint64)

	// Scan returns the next keys that match a pattern of SCAN MATCH, from a cursor, 0 at the start. It returns after the first
	// keys that it finds, or after it has examined some 10,000. A key that exists from the first Scan to the last is found;
	// others may be. All keys begin with the text before the pattern's first wildcard, even if the server returns others: see
	// [LiteralPrefix].
	//
	// If a slot of a cluster moves, its keys may go to a server that was already scanned. Then Scan fails with ErrNotPrimary.
	Scan(ctx context.Context, pattern string, cursor uint64) (Scanned, error)

	// SpareGuards returns the keys that are not guards, in order. A removal of keys by pattern must not remove guards,
	// because a delayed write could then restore an old value.
	//
	// A guard can be recognized by its name if it has a prefix that every cluster uses. But a mapping may have another
	// prefix, and guards may outlive their mapping. So every key with a brace in its name, as all guards have, is checked,
	// and not returned if its value is that of a guard.
	SpareGuards(ctx context.Context, keys []string) ([]string, error)

	// OfType returns those of the keys that have a type, such as string.
	OfType(ctx context.Context, keys []string, kind string) ([]string, error)

	// Read is [Target.Read].
	Read(ctx context.Context, requests []KeyRequest) ([]mapping.Actual, error)

	// RemoveFields removes the same fields from each hash.
	RemoveFields(ctx context.Context, hashes, fields []string) error

	// Unlink removes keys, with one pipeline per server and up to SweepKeysMax keys per call, which in a cluster are of one
	// slot. It returns how many existed. After an error some may have been removed.
	Unlink(ctx context.Context, keys []string) (removed uint64, err error)

	// Close returns the connections to their pools.
	Close()

	// pace returns the stride of the next calls of Scan, which a [Scanner] adjusts.
	pace() *stride
}

// Feed is a [Sweep] on connections of its own, on which the servers report the names of the keys with a prefix that anybody else
// writes, or that expire. Like a Sweep it belongs to one goroutine, cannot be used after an error, and must be closed.
//
// The reports arrive with the replies to the Feed's calls. They may name keys of other databases, and keys that are gone.
type Feed interface {
	Sweep

	// Refusal returns the answer of a server that does not report, or "" if all do.
	Refusal() string

	// Reported returns the names that have arrived since its last call.
	Reported() (names []string)

	// Poll receives the reports of all writes that the servers have acknowledged so far.
	//
	// That takes two round trips. Redis sends its reports at the end of each turn of its event loop, and its I/O threads may acknowledge a
	// write before that. So the first reply can overtake a report. The second command runs in a later turn, and its reply cannot.
	Poll(ctx context.Context) error

	// Receive receives the reports that the servers have sent so far, so that they need not buffer them.
	Receive(ctx context.Context) error

	// Verify returns an error if the target has other primaries by now, whose keys the Feed would miss.
	Verify(ctx context.Context) error
}
