package codec

import (
	"database/sql"
	"encoding"
	"fmt"
	"hash/fnv"
	"io"
	"reflect"
	"time"
)

const formatVersion = "1"

// Codec encodes and decodes the values of one type.
type Codec[V any] struct {
	shape *shape
	// Fingerprint differs between two types if a field has another name, type, tag or position.
	Fingerprint uint64
}

// New returns an error that names the field if a value of the type could not come back whole. version is a part of the
// fingerprint.
func New[V any](version string) (*Codec[V], error) {
	description := fnv.New64a()
	fmt.Fprintf(description, "%s %q ", formatVersion, version)
	b := builder{shapes: map[reflect.Type]*shape{}, description: description}
	t := reflect.TypeFor[V]()
	s, err := b.shapeOf(t, t.String())
	if err != nil {
		return nil, err
	}
	return &Codec[V]{shape: s, Fingerprint: description.Sum64()}, nil
}

type kind uint8

const (
	kindBool kind = iota
	kindInt
	kindUint
	kindFloat
	kindString
	kindBytes
	kindTime
	kindBinary // it has MarshalBinary
	kindGob    // it has GobEncode
	kindPointer
	kindSlice
	kindArray
	kindMap
	kindStruct
	kindDynamic // an empty interface
	kindWrapper // see isColumnWrapper
)

// shape says how the values of a type are encoded. The shapes of a recursive type form a cycle.
type shape struct {
	kind      kind
	number    int // in the order of the walk
	key, elem *shape
	fields    []field
}

type field struct {
	name  string
	index int
	shape *shape
}

type binaryValue interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

type gobValue interface {
	GobEncode() ([]byte, error)
	GobDecode([]byte) error
}

var timeType = reflect.TypeFor[time.Time]()

type builder struct {
	shapes      map[reflect.Type]*shape
	description io.Writer
}

func (b builder) shapeOf(t reflect.Type, path string) (s *shape, err error) {
	if known := b.shapes[t]; known != nil {
		fmt.Fprintf(b.description, "#%d ", known.number)
		return known, nil
	}

	// The shape is registered before its parts are built, so that a recursive type finds itself.
	s = &shape{number: len(b.shapes)}
	b.shapes[t] = s
	if s.kind, err = kindOf(t, path); err != nil {
		return nil, err
	}

	fmt.Fprintf(b.description, "%d %s(", s.kind, t.Kind())
	defer fmt.Fprint(b.description, ")")

	switch s.kind {
	case kindStruct:
		s.fields, err = b.fieldsOf(t, path)
		return s, err
	case kindBinary, kindGob:
		fmt.Fprint(b.description, t.PkgPath(), ".", t.Name())
		for i := range t.NumField() {
			fmt.Fprintf(b.description, " %s %s", t.Field(i).Name, t.Field(i).Type)
		}
		return s, nil
	case kindWrapper:
		s.elem, err = b.shapeOf(t.Field(0).Type, path+"."+t.Field(0).Name)
		return s, err
	case kindArray:
		fmt.Fprint(b.description, t.Len())
	case kindMap:
		if s.key, err = b.shapeOf(t.Key(), path); err != nil {
			return nil, err
		}
	case kindPointer, kindSlice:
	default:
		return s, nil
	}

	s.elem, err = b.shapeOf(t.Elem(), path)
	return s, err
}

func (b builder) fieldsOf(t reflect.Type, path string) (fields []field, err error) {
	for i := range t.NumField() {
		f := t.Field(i)
		if leftOut(f) {
			continue
		}
		fmt.Fprintf(b.description, "%s %q ", f.Name, f.Tag)
		s, err := b.shapeOf(f.Type, path+"."+f.Name)
		if err != nil {
			return nil, err
		}
		if !f.IsExported() && s.kind != kindStruct {
			return nil, refuse(path+"."+f.Name, "it is not exported")
		}
		fields = append(fields, field{name: f.Name, index: i, shape: s})
	}
	return fields, nil
}

func leftOut(f reflect.StructField) bool {
	return f.Tag.Get("quiesce") == "-" || f.Name == "_" || f.Type.Size() == 0
}

func kindOf(t reflect.Type, path string) (kind, error) {
	switch t.Kind() {
	case reflect.Bool:
		return kindBool, nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return kindInt, nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return kindUint, nil
	case reflect.Float32, reflect.Float64:
		return kindFloat, nil
	case reflect.String:
		return kindString, nil
	case reflect.Pointer:
		return kindPointer, nil
	case reflect.Array:
		return kindArray, nil
	case reflect.Map:
		return kindMap, nil
	case reflect.Struct:
		return kindOfStruct(t, path)
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return kindBytes, nil
		}
		return kindSlice, nil
	case reflect.Interface:
		if t.NumMethod() == 0 {
			return kindDynamic, nil
		}
	}
	return 0, refuse(path, "it holds the type "+t.String())
}

// kindOfStruct uses a struct's own methods only if nobody else can reach its fields.
func kindOfStruct(t reflect.Type, path string) (kind, error) {
	if t.ConvertibleTo(timeType) {
		return kindTime, nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		isEmbedded := f.Anonymous && f.Type.Kind() == reflect.Struct
		switch {
		case f.IsExported() || isEmbedded || leftOut(f):
		case hasOwn[binaryValue](t):
			return kindBinary, nil
		case hasOwn[gobValue](t):
			return kindGob, nil
		case isColumnWrapper(t):
			return kindWrapper, nil
		default:
			return 0, refuse(path+"."+f.Name, "it is not exported")
		}
	}
	return kindStruct, nil
}

// hasOwn reports whether a struct is opaque, like a decimal, and has some methods. Those of a struct with exported fields are
// usually made of JSON, and promoted ones encode only the embedded field.
func hasOwn[Methods any](t reflect.Type) bool {
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() || f.Anonymous {
			return false
		}
	}
	return reflect.PointerTo(t).Implements(reflect.TypeFor[Methods]())
}

// isColumnWrapper reports whether a struct only hides the value of one column, as datatypes.JSONType does. Its field is plain data,
// because Scan makes it.
func isColumnWrapper(t reflect.Type) bool { return t.NumField() == 1 && hasOwn[sql.Scanner](t) }

// unwrap returns the field of a column wrapper, which must have an address, so that it can be read and set.
func unwrap(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type().Field(0).Type, v.Addr().UnsafePointer()).Elem()
}

func refuse(path, why string) error {
	return fmt.Errorf(`%s would not come back from the cache, because %s; change it, pass a Codec, or leave it out with the tag quiesce:"-"`, path, why)
}
