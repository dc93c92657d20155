package redisquiesce

import (
	"context"
	"reflect"
	"slices"
	"sync"
)

// A shared load may outlive its first caller, whose values it uses. Gin then gives that caller's *gin.Context to another request. Gin
// offers a copy for this purpose, but a context that wraps the original cannot be made to use the copy, nor can its values be listed.
//
// So a Cache remembers the keys for which its loads ask, and saves their values when such a caller leaves. A load that afterwards asks
// for a new key may have got a wrong value: its result is thrown away, and its other callers begin again.

const (
	ginContextKey = "_gin-gonic/gin/contextkey" // for which a *gin.Context returns itself
	askedKeysMax  = 256
)

// askedKeys has the latest keys for which loads have asked their contexts.
type askedKeys struct {
	mu   sync.Mutex
	keys []any
}

func (a *askedKeys) add(key any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Contains(a.keys, key) {
		a.keys = append(a.keys, key)
		a.keys = a.keys[max(0, len(a.keys)-askedKeysMax):]
	}
}

func (a *askedKeys) all() []any {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.keys)
}

// detached is a context that never ends, with the values of a caller.
type detached struct {
	context.Context
	ginCopy context.Context // nil if the caller's context stays valid
	asked   *askedKeys

	mu     sync.Mutex
	saved  map[any]any // nil until the caller has left
	missed bool
}

// detachedNow is for commands to Redis, which can do without the values of a context that wraps Gin's.
func detachedNow(ctx context.Context) context.Context {
	d := detach(ctx, &askedKeys{})
	d.release()
	return d
}

func detach(ctx context.Context, asked *askedKeys) *detached {
	if isGin(ctx) {
		return &detached{Context: context.WithoutCancel(copyOfGin(ctx))}
	}
	d := &detached{Context: context.WithoutCancel(ctx), asked: asked}
	if inner := ctx.Value(ginContextKey); isGin(inner) {
		d.ginCopy = copyOfGin(inner)
	}
	return d
}

func isGin(value any) bool { return value != nil && reflect.TypeOf(value).String() == "*gin.Context" }

func copyOfGin(original any) context.Context {
	return reflect.ValueOf(original).MethodByName("Copy").Call(nil)[0].Interface().(context.Context)
}

func (d *detached) Value(key any) any {
	if d.ginCopy == nil {
		return d.Context.Value(key)
	}
	if key == nil || !reflect.ValueOf(key).Comparable() { // no context has a value for it
		return nil
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked.add(key)
	if d.saved == nil {
		return d.valueOfCaller(key)
	}
	if value, known := d.saved[key]; known {
		return value
	}

	d.missed = true
	return d.ginCopy.Value(key)
}

func (d *detached) valueOfCaller(key any) any {
	value := d.Context.Value(key)
	if isGin(value) {
		return d.ginCopy
	}
	return value
}

// release must be called before the caller returns.
func (d *detached) release() {
	if d.ginCopy == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saved = map[any]any{}
	for _, key := range d.asked.all() {
		d.saved[key] = d.valueOfCaller(key)
	}
}

// hasLostValues reports whether the context may have returned another value than the caller's context had. d may be nil.
func (d *detached) hasLostValues() bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.missed
}
