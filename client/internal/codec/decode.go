package codec

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

var errDamaged = errors.New("the value is damaged")

// Decode returns a value that shares no memory with b.
func (c *Codec[V]) Decode(b []byte) (value V, err error) {
	d := decoder{rest: b, elementsLeft: len(b)}
	d.value(c.shape, reflect.ValueOf(&value).Elem(), 0)
	if d.err == nil && len(d.rest) > 0 {
		d.err = errDamaged
	}
	return value, d.err
}

// decoder does nothing more after its first error.
type decoder struct {
	rest         []byte
	elementsLeft int // of all slices together, which bounds the memory for a damaged value
	err          error
}

func (d *decoder) value(s *shape, v reflect.Value, depth int) {
	if depth > depthMax {
		d.err = errDamaged
	}
	if d.err != nil {
		return
	}

	switch s.kind {
	case kindBool:
		v.SetBool(protowire.DecodeBool(d.uint()))
	case kindInt:
		v.SetInt(d.int())
	case kindUint:
		v.SetUint(d.uint())
	case kindFloat:
		bits, n := protowire.ConsumeFixed64(d.rest)
		d.take(n)
		v.SetFloat(math.Float64frombits(bits))
	case kindString:
		v.SetString(d.string())
	case kindTime:
		v.Set(reflect.ValueOf(d.time()).Convert(v.Type()))
	case kindArray:
		d.elements(s, v, depth)
	case kindStruct:
		for _, f := range s.fields {
			d.value(f.shape, v.Field(f.index), depth+1)
		}
	case kindDynamic:
		d.dynamic(v, depth)
	case kindWrapper:
		d.value(s.elem, unwrap(v), depth+1)
	default:
		d.optional(s, v, depth)
	}
}

func (d *decoder) optional(s *shape, v reflect.Value, depth int) {
	head := d.uint()
	if head == 0 {
		return
	}
	if head-1 > uint64(len(d.rest)) {
		d.err = errDamaged
		return
	}

	switch n := int(head - 1); s.kind {
	case kindBytes:
		v.SetBytes(bytes.Clone(d.take(n)))
	case kindBinary, kindGob:
		d.err = unmarshal(s, v, bytes.Clone(d.take(n)))
	case kindPointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.value(s.elem, v.Elem(), depth+1)
	case kindSlice:
		d.elementsLeft -= n
		if d.elementsLeft < 0 {
			d.err = errDamaged
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		d.elements(s, v, depth)
	case kindMap:
		d.entries(s, v, n, depth)
	}
}

func (d *decoder) elements(s *shape, v reflect.Value, depth int) {
	for i := range v.Len() {
		before := len(d.rest)
		d.value(s.elem, v.Index(i), depth+1)
		if len(d.rest) == before {
			d.uint()
		}
	}
}

func (d *decoder) entries(s *shape, v reflect.Value, n, depth int) {
	v.Set(reflect.MakeMap(v.Type()))
	for i := 0; i < n && d.err == nil; i++ {
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		d.value(s.key, key, depth+1)
		d.value(s.elem, value, depth+1)
		if !key.Comparable() { // an interface with a slice
			d.err = errDamaged
			return
		}
		v.SetMapIndex(key, value)
	}
}

func unmarshal(s *shape, v reflect.Value, data []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	if s.kind == kindBinary {
		return v.Addr().Interface().(binaryValue).UnmarshalBinary(data)
	}
	return v.Addr().Interface().(gobValue).GobDecode(data)
}

// time returns a time in the location of its name, unless that has another offset on this machine.
func (d *decoder) time() time.Time {
	seconds, nanoseconds, offset, name := d.int(), d.int(), int(d.int()), d.string()
	t := time.Unix(seconds, nanoseconds)
	if location := locationOf(name); location != nil {
		t = t.In(location)
		if _, own := t.Zone(); own == offset {
			return t
		}
	}
	return t.In(time.FixedZone(name, offset))
}

// locations has the result of time.LoadLocation for each name, because that reads a file.
var locations sync.Map

// locationOf returns nil for a name that is only that of a fixed zone.
func locationOf(name string) *time.Location {
	switch name {
	case "":
		return nil
	case time.Local.String():
		if name != "UTC" {
			return time.Local
		}
	}
	if known, ok := locations.Load(name); ok {
		return known.(*time.Location)
	}
	location, _ := time.LoadLocation(name)
	locations.Store(name, location)
	return location
}

func (d *decoder) string() string {
	text, n := protowire.ConsumeString(d.rest)
	d.take(n)
	return text
}

func (d *decoder) int() int64 { return protowire.DecodeZigZag(d.uint()) }

func (d *decoder) uint() uint64 {
	number, n := protowire.ConsumeVarint(d.rest)
	d.take(n)
	return number
}

// take returns the next n bytes. A negative n is an error of protowire.
func (d *decoder) take(n int) []byte {
	if n < 0 {
		d.err = errDamaged
		return nil
	}
	taken := d.rest[:n]
	d.rest = d.rest[n:]
	return taken
}
