package redisquiesce

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

const spreadPart = 10 // an expiry is shortened by up to ttl / spreadPart

var errNotEncoded = errors.New("the value cannot be cached")

// Typed is a cache of Go values, such as the models of GORM, on top of [Cache.Fetch]. Create one with [NewTyped].
//
// A hit equals the result of the load, and belongs to its caller alone. A value that another version of the type has stored
// is a miss. So is any other string under the key.
type Typed[K comparable, V any] struct {
	cache        *Cache
	template     string
	keys         *keytemplate.Template[K, V]
	dependencies []*keytemplate.Template[K, V]
	bound        *bound // may be nil
	codec        valueCodec[V]
	valueType    valueType
	usage        *usage
	ttl          time.Duration
	load         func(context.Context, K) (V, error)
	o            typedOptions

	checking            atomic.Bool
	checks, differences atomic.Uint64
	warned              sync.Map

	tables     sync.Map // that its loads have read
	tableCount atomic.Int64
	uncovered  atomic.Uint64
}

// NewTyped returns a cache whose keys follow a template such as "article:{slug}". The cluster must have adopted the same
// template, so that it removes the key of each changed row, or the keys of [DependsOn]. If the cache's client is attached ([Attach]),
// NewTyped checks that in the background and logs what is missing, and the age of a value has a bound, see [MaxStale].
//
// K is an integer, a string, or an id of bytes such as a UUID or a ULID. For a template with several columns, it is a struct with a field
// for each. If V has the column of a string as a field too, a value is cached only under that field's spelling. The spelling of an id of
// bytes depends on its column's type, so NewTyped asks the cluster for that, and waits for up to two seconds.
//
// NewTyped refuses a V that would not come back whole, such as one with an unexported field, unless you pass a [Codec]. A field of
// type any may hold what JSON or a database driver produces. A field with the tag quiesce:"-" is never stored, and Get returns it
// as zero, so such a value must not be saved back. NewTyped also refuses a field that looks secret, such as PasswordHash, unless it has that tag, or quiesce:"include".
//
// The result of load must depend on the key alone. If load reads other caches with its context, its value is invalidated with theirs.
// What it reads in the caller's transaction is neither stored nor shared, see [Bypass]. If it uses replicas, it must heed [FromPrimary].
// For a few hits it is called again in the background, see [CheckShare].
func NewTyped[K comparable, V any](cache *Cache, template string, ttl time.Duration, load func(context.Context, K) (V, error),
	options ...TypedOption) (*Typed[K, V], error) {
	t := &Typed[K, V]{cache: cache, template: template, ttl: ttl, load: load}
	if err := t.prepare(options); err != nil {
		return nil, fmt.Errorf("typed cache %q: %w: %w", template, ErrValue, err)
	}
	t.usage = cache.newUsage(template)
	if cache.disabled {
		return t, nil
	}

	for _, text := range append([]string{template}, t.o.dependsOn...) {
		cache.templates.Store(text, keytemplate.Prefix(text))
	}
	t.bound = cache.newBound(template, t.o)

	if app := cache.app; app != nil {
		t.valueType.observe = t.noteTable
		app.Client().ExpectCaches()
		app.Total("cache_checks", "Hits of a typed cache that were compared with a new load.", t.checks.Load, "template", template)
		app.Total("cache_differences", "Those of them that were stale.", t.differences.Load, "template", template)
		app.Total("cache_uncovered_tables", "Tables that a load has read, and whose changes remove none of its keys.", t.uncovered.Load, "template", template)
		t.learnKeys()
	} else {
		slog.Warn("a typed cache cannot check that Quiesce keeps it right: call redisquiesce.Attach before NewCache", "template", template)
	}
	return t, nil
}

func (t *Typed[K, V]) prepare(options []TypedOption) (err error) {
	switch {
	case t.cache == nil || t.load == nil:
		return errors.New("it needs a cache and a load")
	case t.ttl < time.Millisecond:
		return fmt.Errorf("a ttl of %s is too short; use one such as time.Hour", t.ttl)
	}
	if t.o, err = collectTyped(options); err != nil {
		return err
	}
	if t.o.allowStale > 0 && t.cache.memory == nil && !t.cache.disabled {
		return errors.New("AllowStale keeps values in the process; pass an option such as InMemory(64<<20) to NewCache")
	}

	if t.keys, err = keytemplate.New[K, V](t.template); err != nil {
		return err
	}
	for _, template := range t.o.dependsOn {
		dependency, err := t.keys.Derive(template)
		if err != nil {
			return fmt.Errorf("DependsOn(%q): %w", template, err)
		}
		t.dependencies = append(t.dependencies, dependency)
	}

	// Only its author knows which fields a Codec stores.
	if t.o.codec == nil {
		if err := refuseSecrets(reflect.TypeFor[V](), t.keys.IsInKey); err != nil {
			return err
		}
	}

	var fingerprint uint64
	t.codec, fingerprint, err = codecOf[V](t.o)
	id := sha256.Sum256(fmt.Appendf(nil, "%d %q", fingerprint, t.o.dependsOn))
	t.valueType = valueType{basePrefix: prefixOf(fingerprint), id: string(id[:typeIDBytes]), allowsStale: t.o.allowStale > 0, warn: t.warnOnce}
	return err
}

// Get returns the value of a key from Redis, or from the load, with the promises of [Cache.Fetch]. If there is no row, the
// error is [ErrNotFound], and also that of [NotFound].
func (t *Typed[K, V]) Get(ctx context.Context, key K) (V, error) {
	value, found, err := t.get(ctx, key)
	if err == nil && !found {
		err = t.o.absent
	}
	if err != nil {
		var none V
		return none, fmt.Errorf("get %s: %w", t.template, err)
	}
	return value, nil
}

func (t *Typed[K, V]) get(ctx context.Context, key K) (value V, found bool, err error) {
	req := t.requestOf(key)
	if req.neverCached {
		t.warnOnce("a key is never cached, because Quiesce might spell it differently; keep its texts short, without braces, control characters "+
			"and trailing spaces, put a column that may contain the separator or % last in the template, "+
			"and write a string as the column has it, such as 1.50 for a decimal", "")
	}

	e, err := t.cache.fetchOne(ctx, req)
	switch {
	case errors.Is(err, errNotEncoded):
		return t.loadValue(ctx, key)
	case err != nil:
		return value, false, err
	}
	return t.read(ctx, key, req.key, e)
}

// GetMany is Get for up to [FetchKeysMax] keys, which it reads from Redis together. Keys without a row are missing in the
// result. load returns the same values as the cache's own load, for several keys at once. If it is nil, they are loaded
// one by one. What was loaded stays cached even if the call then fails.
func (t *Typed[K, V]) GetMany(ctx context.Context, keys []K, load func(context.Context, []K) (map[K]V, error)) (map[K]V, error) {
	byName := make(map[string]K, len(keys))
	requests := make([]request, 0, len(keys))
	for _, key := range keys {
		req := t.requestOf(key)
		if _, repeated := byName[req.key]; !req.neverCached && !repeated {
			byName[req.key] = key
			req.ofGetMany = true
			requests = append(requests, req)
		}
	}
	slices.SortFunc(requests, func(a, b request) int { return strings.Compare(a.key, b.key) })

	var loadBatch batchLoader
	if load != nil {
		loadBatch = func(ctx context.Context, requests []request) ([]entry, error) {
			missing := make([]K, len(requests))
			for i := range requests {
				missing[i] = byName[requests[i].key]
			}
			return t.loadEntries(ctx, missing, requests, load)
		}
	}
	fetched := make([]entry, len(requests))
	err := t.cache.fetch(ctx, requests, fetched, loadBatch)
	if err != nil && !errors.Is(err, errNotEncoded) {
		return nil, fmt.Errorf("get %d keys %s: %w", len(keys), t.template, err)
	}

	entries := make(map[string]entry, len(requests))
	for i := range requests {
		entries[requests[i].key] = fetched[i]
	}
	values := make(map[K]V, len(keys))
	for _, key := range keys {
		value, found, err := t.readOrGet(ctx, key, entries)
		if err != nil {
			return nil, fmt.Errorf("get %d keys %s: %w", len(keys), t.template, err)
		}
		if found {
			values[key] = value
		}
	}
	return values, nil
}

// Key returns the Redis key of a key. It returns false for one that is never cached, because the cluster might not remove it:
// a text that ends in a space, or has a control character, a brace or, before another column, the template's separator.
func (t *Typed[K, V]) Key(key K) (string, bool) {
	if req := t.requestOf(key); !req.neverCached {
		return req.key, true
	}
	return "", false
}

func (t *Typed[K, V]) requestOf(key K) request {
	load := func(ctx context.Context) (entry, error) { return t.loadEntry(ctx, key) }
	names, ok := t.appendNames(make([]string, 0, 1+len(t.dependencies)), t.keys, key)
	for _, dependency := range t.dependencies {
		if ok {
			names, ok = t.appendNames(names, dependency, key)
		}
	}
	if !ok || slices.Contains(names[1:], names[0]) {
		return request{key: fmt.Sprintf("%s of %#v", t.template, key), neverCached: true, typed: &t.valueType, bound: t.bound, load: load, usage: t.usage}
	}
	return request{key: names[0], typed: &t.valueType, tokens: names[1:], bound: t.bound, load: load, usage: t.usage, allowStale: t.o.allowStale}
}

// appendNames appends the Redis key that a template has for a key, and then its aliases. It returns false if one cannot be used.
func (t *Typed[K, V]) appendNames(names []string, template *keytemplate.Template[K, V], key K) ([]string, bool) {
	name, ok := template.Key(key)
	if !ok || t.isRefused(name) {
		return nil, false
	}
	aliases, ok := template.Aliases(key)
	return append(append(names, name), aliases...), ok && !slices.ContainsFunc(aliases, t.isRefused)
}

func (t *Typed[K, V]) isRefused(name string) bool {
	_, err := hasHashTag(name)
	return err != nil || strings.HasPrefix(name, t.cache.o.guardPrefix)
}

func (t *Typed[K, V]) readOrGet(ctx context.Context, key K, entries map[string]entry) (V, bool, error) {
	name, _ := t.Key(key)
	if e := entries[name]; e.found {
		return t.read(ctx, key, name, e)
	}
	return t.get(ctx, key)
}

// read returns the value of an entry. It removes one that is damaged, and loads instead.
func (t *Typed[K, V]) read(ctx context.Context, key K, name string, e entry) (V, bool, error) {
	value, found, err := t.decode(e.value)
	if err != nil {
		t.cache.counts.errors.Add(1)
		t.warnOnce("a cached value cannot be decoded, and is removed", "", "error", err)
		_ = t.cache.Invalidate(ctx, name) // otherwise the next reader tries again
		return t.reload(ctx, key)
	}
	if e.hit {
		t.maybeCheck(key, name, e.value)
	}
	return value, found, nil
}

// reload returns what a hit would, or the loaded value itself if that does not survive its own encoding.
func (t *Typed[K, V]) reload(ctx context.Context, key K) (V, bool, error) {
	value, found, err := t.loadValue(ctx, key)
	if !found {
		return value, false, err
	}
	e, _ := t.encode(key, value, true) // after an error there is nothing to decode
	if decoded, _, err := t.decode(e.value); err == nil {
		return decoded, true, nil
	}
	return value, true, nil
}

func (t *Typed[K, V]) decode(stored []byte) (value V, found bool, err error) {
	row := contentsOf(stored).row
	switch {
	case len(row) == 1 && row[0] == rowAbsent:
		return value, false, nil
	case len(row) == 0 || row[0] != rowPresent:
		return value, false, errors.New("the value is damaged")
	}

	value, err = t.codec.Decode(row[1:])
	return value, true, err
}

func (t *Typed[K, V]) loadValue(ctx context.Context, key K) (value V, found bool, err error) {
	value, err = t.load(ctx, key)
	if errors.Is(err, ErrNotFound) || errors.Is(err, t.o.notFound) {
		return value, false, nil
	}
	return value, err == nil, err
}

func (t *Typed[K, V]) loadEntry(ctx context.Context, key K) (entry, error) {
	value, found, err := t.loadValue(ctx, key)
	if err != nil {
		return entry{}, err
	}
	return t.encode(key, value, found)
}

// loadEntries uses the load for single keys where the one for many leaves a doubt. If that returns a row under a key that
// nobody has asked for, a missing key may only be spelled otherwise.
func (t *Typed[K, V]) loadEntries(ctx context.Context, keys []K, requests []request,
	load func(context.Context, []K) (map[K]V, error)) (entries []entry, err error) {
	values, err := load(ctx, slices.Clone(keys))
	if err != nil {
		return nil, err
	}

	unasked := maps.Clone(values)
	for _, key := range keys {
		delete(unasked, key)
	}
	complete := len(unasked) == 0 && !slices.ContainsFunc(keys, func(key K) bool { return !t.keys.IsPlain(key) })

	entries = make([]entry, len(keys))
	for i, key := range keys {
		if value, found := values[key]; found || complete {
			entries[i], err = t.encode(key, value, found)
		} else {
			single := requests[i]
			single.caller = scopeOf(ctx)
			entries[i], err = t.cache.loadOne(ctx, single)
		}
		if err != nil {
			return nil, err
		}
	}
	return entries, nil
}

// encode returns the entry for the result of a load. It has no ttl if no change of the row would remove its key.
func (t *Typed[K, V]) encode(key K, value V, found bool) (entry, error) {
	header := make([]byte, headerBytes, headerBytes+1) // scope.finish fills it in
	e := entry{found: true}
	if !found {
		e.value = append(header, rowAbsent)
		e.ttl = spread(min(t.o.absentFor, t.ttl))
		return e, nil
	}

	var err error
	if e.value, err = t.codec.Append(append(header, rowPresent), &value); err != nil {
		t.warnOnce("a value cannot be encoded, and is not cached", "", "error", err)
		return entry{}, errNotEncoded
	}
	if column := t.keys.Misspelled(key, value, len(t.dependencies) == 0); column != "" {
		t.warnOnce("a value is not cached, because its row spells the key otherwise than the caller, or the load has not read the column, "+
			"or has left a key of 0 out of its query", column, "column", column)
		return e, nil
	}

	e.ttl = spread(t.ttl)
	return e, nil
}

// spread keeps keys that were filled together from expiring together.
func spread(ttl time.Duration) time.Duration {
	return ttl - rand.N(ttl/spreadPart+1).Truncate(time.Millisecond)
}

// warnOnce logs a message once for each subject.
func (t *Typed[K, V]) warnOnce(message, subject string, attributes ...any) {
	if _, said := t.warned.LoadOrStore(message+subject, true); !said {
		t.cache.o.log.With("template", t.template).Warn(message, attributes...)
	}
}
