package codec

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"
	"time"
	"uuid"
)

// dynamicTypes has the types that an empty interface may hold: those of encoding/json and of database/sql, and common relatives.
// A value is stored with the position of its type, so only append to the list.
var dynamicTypes = typesOf(false, "", float64(0), json.Number(""), []any(nil), map[string]any(nil),
	int(0), int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), float32(0),
	[]byte(nil), time.Time{}, json.RawMessage(nil), []string(nil), map[string]string(nil), []map[string]any(nil), uuid.UUID{})

func typesOf(values ...any) (types []reflect.Type) {
	for _, value := range values {
		types = append(types, reflect.TypeOf(value))
	}
	return types
}

// dynamicShapes returns the shapes of dynamicTypes.
var dynamicShapes = sync.OnceValue(func() (shapes []*shape) {
	b := builder{shapes: map[reflect.Type]*shape{}, description: io.Discard}
	for _, t := range dynamicTypes {
		s, _ := b.shapeOf(t, "") // none of them is refused
		shapes = append(shapes, s)
	}
	return shapes
})

func (e *encoder) dynamic(v reflect.Value, depth int) {
	if v.IsNil() {
		e.uint(0)
		return
	}
	at := slices.Index(dynamicTypes, v.Elem().Type())
	if at < 0 {
		e.err = fmt.Errorf("an interface holds the type %s, which JSON does not produce; give the field that type, or pass a Codec", v.Elem().Type())
		return
	}
	e.length(at)
	e.value(dynamicShapes()[at], v.Elem(), depth+1)
}

func (d *decoder) dynamic(v reflect.Value, depth int) {
	head := d.uint()
	if head > uint64(len(dynamicTypes)) {
		d.err = errDamaged
	}
	if head == 0 || d.err != nil {
		return
	}
	held := reflect.New(dynamicTypes[head-1]).Elem()
	d.value(dynamicShapes()[head-1], held, depth+1)
	v.Set(held)
}
