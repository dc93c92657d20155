// Package bystanders plants data that exists only in Redis among the keys of a cache, and reports what was lost (G12).
//
// It knows from the manual which of these keys are protected, and uses none of the product's code.
package bystanders

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// Mark is in the name of every planted key, and in no key of a row.
const Mark = "70070"

// Template describes the keys among which data is planted.
type Template struct {
	Text     string // such as user:{id}
	Numeric  bool   // all of its columns are numbers
	Readable bool   // Quiesce compares its values
}

var kinds = map[string]string{
	"counter": "4711",
	"lock":    "held-by-worker-3",
	"session": `{"csrf":"4f2a","visitor":7}`,
	"cart":    `{"items":["chair"],"coupon":"spring"}`,
}

var column = regexp.MustCompile(`\{[^{}]+\}`)

// Keys has the planted keys of one Redis. Its methods may be called from any goroutine.
type Keys struct {
	Client *redis.Client

	mu      sync.Mutex
	planted map[string]key
}

type key struct {
	value string

	// Only the lack of missed changes protects it: it expires, has a number as its column, and nobody can read its neighbours.
	looksCached bool
}

// Plant adds a key of each kind with an expiry, and one without.
func (k *Keys) Plant(ctx context.Context, t Template) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.planted == nil {
		k.planted = map[string]key{}
	}

	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for _, expiry := range []time.Duration{0, 24 * time.Hour} {
			part := fmt.Sprint(Mark, len(k.planted))
			if !t.Numeric {
				part = kind + "-" + part
			}
			name := column.ReplaceAllLiteralString(t.Text, part)

			if err := k.Client.Set(ctx, name, kinds[kind], expiry).Err(); err != nil {
				return err
			}
			k.planted[name] = key{value: kinds[kind], looksCached: expiry > 0 && t.Numeric && !t.Readable}
		}
	}
	return nil
}

// Is reports whether a key was planted.
func Is(name string) bool { return strings.Contains(name, Mark) }

// Lost returns the protected keys that are gone or changed. missedChanges means that the cache may have missed some.
func (k *Keys) Lost(ctx context.Context, missedChanges bool) (lost []string) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(k.planted)) {
		isProtected := !missedChanges || !k.planted[name].looksCached
		if isProtected && k.Client.Get(ctx, name).Val() != k.planted[name].value {
			lost = append(lost, name)
		}
	}
	return lost
}
