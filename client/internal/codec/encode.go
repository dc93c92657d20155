package codec

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// depthMax limits the stack.
const depthMax = 1000

var errDepth = errors.New(`the value refers to itself, or is nested too deeply; leave such a field out with the tag quiesce:"-"`)

// Append appends the encoding of a value.
func (c *Codec[V]) Append(b []byte, value *V) ([]byte, error) {
	e := encoder{out: b}
	e.value(c.shape, reflect.ValueOf(value).Elem(), 0)
	return e.out, e.err
}

// encoder does nothing more after its first error.
type encoder struct {
	out  []byte
	err  error
	path []reference // that lead to the present value
}

// reference identifies a pointer, a slice or a map.
type reference struct {
	shape   *shape
	address uintptr
	length  int
}

func (e *encoder) value(s *shape, v reflect.Value, depth int) {
	if depth > depthMax {
		e.err = errDepth
	}
	if e.err != nil {
		return
	}

	switch s.kind {
	case kindBool:
		e.uint(protowire.EncodeBool(v.Bool()))
	case kindInt:
		e.int(v.Int())
	case kindUint:
		e.uint(v.Uint())
	case kindFloat:
		e.out = protowire.AppendFixed64(e.out, math.Float64bits(v.Float()))
	case kindString:
		e.out = protowire.AppendString(e.out, v.String())
	case kindTime:
		e.time(v.Convert(timeType).Interface().(time.Time))
	case kindArray:
		e.elements(s, v, depth)
	case kindStruct:
		for _, f := range s.fields {
			e.value(f.shape, v.Field(f.index), depth+1)
		}
	case kindDynamic:
		e.dynamic(v, depth)
	case kindWrapper:
		e.value(s.elem, unwrap(copyOf(v)), depth+1)
	default:
		e.optional(s, v, depth)
	}
}

// optional encodes a value that may be nil.
func (e *encoder) optional(s *shape, v reflect.Value, depth int) {
	if v.IsZero() {
		e.uint(0)
		return
	}
	switch s.kind {
	case kindBytes:
		e.bytes(v.Bytes())
	case kindBinary, kindGob:
		e.marshal(s, v)
	default:
		e.follow(s, v, depth)
	}
}

// follow encodes what a pointer, a slice or a map refers to, unless that contains itself.
func (e *encoder) follow(s *shape, v reflect.Value, depth int) {
	r := reference{shape: s, address: v.Pointer()}
	if s.kind != kindPointer {
		r.length = v.Len()
	}
	if slices.Contains(e.path, r) {
		e.err = errDepth
		return
	}
	e.path = append(e.path, r)
	e.length(r.length)
	switch s.kind {
	case kindPointer:
		e.value(s.elem, v.Elem(), depth+1)
	case kindSlice:
		e.elements(s, v, depth)
	case kindMap:
		e.entries(s, v, depth)
	}
	e.path = e.path[:len(e.path)-1]
}

// copyOf returns a copy that has an address, which the value in a map lacks.
func copyOf(v reflect.Value) reflect.Value {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	return own
}

// elements gives each element at least one byte, so that a decoder can judge a length.
func (e *encoder) elements(s *shape, v reflect.Value, depth int) {
	for i := range v.Len() {
		before := len(e.out)
		e.value(s.elem, v.Index(i), depth+1)
		if len(e.out) == before {
			e.uint(0)
		}
	}
}

func (e *encoder) entries(s *shape, v reflect.Value, depth int) {
	before := e.out
	var entries [][]byte
	for key, value := range v.Seq2() {
		e.out = nil
		e.value(s.key, key, depth+1)
		e.value(s.elem, value, depth+1)
		entries = append(entries, e.out)
	}
	slices.SortFunc(entries, bytes.Compare)
	e.out = append(before, slices.Concat(entries...)...)
}

func (e *encoder) marshal(s *shape, v reflect.Value) {
	pointer := copyOf(v).Addr()
	var data []byte
	if s.kind == kindBinary {
		data, e.err = pointer.Interface().(binaryValue).MarshalBinary()
	} else {
		data, e.err = pointer.Interface().(gobValue).GobEncode()
	}
	e.bytes(data)
}

func (e *encoder) time(t time.Time) {
	_, offset := t.Zone()
	e.int(t.Unix())
	e.int(int64(t.Nanosecond()))
	e.int(int64(offset))
	e.out = protowire.AppendString(e.out, t.Location().String())
}

func (e *encoder) bytes(b []byte) {
	e.length(len(b))
	e.out = append(e.out, b...)
}

func (e *encoder) length(n int)  { e.uint(uint64(n) + 1) }
func (e *encoder) int(n int64)   { e.uint(protowire.EncodeZigZag(n)) }
func (e *encoder) uint(n uint64) { e.out = protowire.AppendVarint(e.out, n) }

// Difference returns the path of the first field in which two values differ, such as Author.Name. It is empty if they are
// equal, or do not differ in a field.
func (c *Codec[V]) Difference(a, b *V) string {
	path := difference(c.shape, reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem())
	return path[min(1, len(path)):]
}

// Equal reports whether two values have the same encoding.
func (c *Codec[V]) Equal(a, b *V) bool {
	return equal(c.shape, reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem())
}

func difference(s *shape, a, b reflect.Value) string {
	switch {
	case s.kind == kindPointer && !a.IsNil() && !b.IsNil():
		return difference(s.elem, a.Elem(), b.Elem())
	case (s.kind == kindSlice || s.kind == kindArray) && a.Len() == b.Len():
		for i := range a.Len() {
			if !equal(s.elem, a.Index(i), b.Index(i)) {
				return difference(s.elem, a.Index(i), b.Index(i))
			}
		}
	}
	for _, f := range s.fields {
		if x, y := a.Field(f.index), b.Field(f.index); !equal(f.shape, x, y) {
			return "." + f.name + difference(f.shape, x, y)
		}
	}
	return ""
}

func equal(s *shape, a, b reflect.Value) bool {
	var x, y encoder
	x.value(s, a, 0)
	y.value(s, b, 0)
	return bytes.Equal(x.out, y.out)
}
