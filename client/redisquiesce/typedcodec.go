package redisquiesce

import (
	"bytes"
	"errors"
	"fmt"
	"hash/fnv"
	"reflect"

	"github.com/quiescehq/quiesce/client/internal/codec"
)

// valueCodec turns the values of a typed cache into bytes, and back.
type valueCodec[V any] interface {
	Append(b []byte, value *V) ([]byte, error)
	Decode(b []byte) (V, error)
	Equal(a, b *V) bool
	// Difference returns the path of the first field in which two values differ, or "".
	Difference(a, b *V) string
}

// Codec stores values with your own functions, for a type that NewTyped refuses, such as a protobuf message. You then answer for it
// that unmarshal returns what marshal was given. Pass a new [Version] whenever the type or its encoding changes.
func Codec[V any](marshal func(V) ([]byte, error), unmarshal func([]byte) (V, error)) TypedOption {
	return func(o *typedOptions) { o.codec = ownCodec[V]{marshal, unmarshal} }
}

type ownCodec[V any] struct {
	marshal   func(V) ([]byte, error)
	unmarshal func([]byte) (V, error)
}

func (c ownCodec[V]) Append(b []byte, value *V) ([]byte, error) {
	data, err := c.marshal(*value)
	return append(b, data...), err
}

// Decode passes a copy, because the value may keep it.
func (c ownCodec[V]) Decode(b []byte) (V, error) { return c.unmarshal(bytes.Clone(b)) }

// Equal does not compare the encodings, because one value may have several.
func (ownCodec[V]) Equal(a, b *V) bool { return reflect.DeepEqual(a, b) }

func (ownCodec[V]) Difference(_, _ *V) string { return "" }

// codecOf returns the codec of a typed cache, and the fingerprint of the values that it can read.
func codecOf[V any](o typedOptions) (valueCodec[V], uint64, error) {
	if o.codec == nil {
		builtIn, err := codec.New[V](o.version)
		if err != nil {
			return nil, 0, err
		}
		return builtIn, builtIn.Fingerprint, nil
	}

	own, fits := o.codec.(ownCodec[V])
	switch {
	case !fits:
		return nil, 0, fmt.Errorf("the functions of Codec must take and return the load's type, which is %s", reflect.TypeFor[V]())
	case own.marshal == nil || own.unmarshal == nil:
		return nil, 0, errors.New("both functions of Codec are needed")
	}

	fingerprint := fnv.New64a()
	fmt.Fprintf(fingerprint, "own %q %s", o.version, reflect.TypeFor[V]())
	return own, fingerprint.Sum64(), nil
}
