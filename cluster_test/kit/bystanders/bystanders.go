// Package bystanders plants data that exists only in Redis among the keys of a cache, and reports what was lost (G12).
//
// No event excuses the loss of such a key. The package also answers a repair that asks about them, and uses none of the product's code.
package bystanders

import (
	"cmp"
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
	Text    string // such as user:{id}
	Numeric bool   // all of its columns are numbers
	Row     string // the value of a cached row, in which # stands for the columns of its key; the default is opaque
}

const opaqueRow = "\x80\x05\x95\x8c\x11Draft number #.\x94."

var kinds = map[string]string{
	"draft":   "", // it has the template's Row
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
	planted map[string]string // the values
}

// Plant adds a key of each kind with an expiry, and one without.
func (k *Keys) Plant(ctx context.Context, t Template) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.planted == nil {
		k.planted = map[string]string{}
	}

	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for _, expiry := range []time.Duration{0, 24 * time.Hour} {
			part := fmt.Sprint(Mark, len(k.planted))
			if !t.Numeric {
				part = kind + "-" + part
			}
			name := column.ReplaceAllLiteralString(t.Text, part)
			value := strings.ReplaceAll(cmp.Or(kinds[kind], t.Row, opaqueRow), "#", part)

			if err := k.Client.Set(ctx, name, value, expiry).Err(); err != nil {
				return err
			}
			k.planted[name] = value
		}
	}
	return nil
}

// Is reports whether a key was planted.
func Is(name string) bool { return strings.Contains(name, Mark) }

// Lost returns the planted keys that are gone or changed.
func (k *Keys) Lost(ctx context.Context) (lost []string) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(k.planted)) {
		if k.Client.Get(ctx, name).Val() != k.planted[name] {
			lost = append(lost, name)
		}
	}
	return lost
}
