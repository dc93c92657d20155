package redisquiesce

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
	"github.com/quiescehq/quiesce/client/secretname"
)

// refuseSecrets returns an error that names each field of a type that looks secret, unless its tag decides about it. Leaving such a field
// out unasked would be wrong too, because a login would then fail on every hit. isInKey spares the fields that Redis has in the key anyway.
func refuseSecrets(value reflect.Type, isInKey func(index []int) bool) error {
	s := secretSearch{isInKey: isInKey, seen: map[reflect.Type]bool{}}
	if value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	if value.Kind() == reflect.Struct {
		s.searchFields(value, value.Name(), value.String(), []int{})
	} else {
		s.search(value, value.String())
	}

	if len(s.found) == 0 {
		return nil
	}
	return fmt.Errorf(`a field that looks secret would be copied to Redis: %s. Cache a struct that lacks the field. `+
		`Or leave it out with the tag quiesce:"-", but then never save a cached value back to MySQL, because Get returns the field as zero, and `+
		`saving would erase it. To cache the field, use the tag quiesce:"include"`, strings.Join(s.found, ", "))
}

// secretSearch walks the fields that the codec stores.
type secretSearch struct {
	isInKey   func(index []int) bool
	seen      map[reflect.Type]bool
	embedding []reflect.Type // the embedded structs on the way to a field; one may embed a pointer to itself
	found     []string
}

// search looks at the structs within a type, each once.
func (s *secretSearch) search(t reflect.Type, path string) {
	if s.seen[t] {
		return
	}
	s.seen[t] = true

	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.search(t.Elem(), path)
	case reflect.Struct:
		s.searchFields(t, t.Name(), path, nil)
	}
}

// searchFields takes the name of a struct's type for that of its table. index leads from the value to the struct, and is nil unless the
// struct is the value itself or embedded in it.
func (s *secretSearch) searchFields(t reflect.Type, table, path string, index []int) {
	for f := range t.Fields() {
		var fieldIndex []int
		if index != nil {
			fieldIndex = slices.Concat(index, f.Index)
		}
		if tag := f.Tag.Get("quiesce"); tag == "-" || tag == "include" || (index != nil && s.isInKey(fieldIndex)) {
			continue
		}

		looksSecret := func(column string) bool {
			return secretname.IsColumn(table, column) && canHoldSecret(f.Type, secretname.MayBeNumber(column), map[reflect.Type]bool{})
		}
		embedded := f.Type
		if embedded.Kind() == reflect.Pointer {
			embedded = embedded.Elem()
		}

		switch {
		case (f.IsExported() || f.Anonymous) && slices.ContainsFunc(namesOf(f), looksSecret):
			s.found = append(s.found, path+"."+f.Name)
		case f.Anonymous && embedded.Kind() == reflect.Struct && !slices.Contains(s.embedding, embedded):
			s.embedding = append(s.embedding, embedded)
			s.searchFields(embedded, table, path, fieldIndex)
			s.embedding = s.embedding[:len(s.embedding)-1]
		default:
			s.search(f.Type, path+"."+f.Name)
		}
	}
}

// namesOf returns the name of a field, and the names that its tags give it.
func namesOf(f reflect.StructField) []string {
	inBun, _, _ := strings.Cut(f.Tag.Get("bun"), ",")
	inJSON, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return []string{f.Name, keytemplate.TaggedColumn(f.Tag), inBun, inJSON}
}

// canHoldSecret reports whether a type has a text or bytes, unlike a flag or a time. For a name such as PIN, an integer counts too.
func canHoldSecret(t reflect.Type, mayBeNumber bool, seen map[reflect.Type]bool) bool {
	if seen[t] || t.ConvertibleTo(reflect.TypeFor[time.Time]()) {
		return false
	}
	seen[t] = true

	switch t.Kind() {
	case reflect.String, reflect.Interface:
		return true
	case reflect.Int, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return mayBeNumber
	case reflect.Slice, reflect.Array:
		return t.Elem().Kind() == reflect.Uint8 || canHoldSecret(t.Elem(), mayBeNumber, seen)
	case reflect.Pointer, reflect.Map:
		return canHoldSecret(t.Elem(), mayBeNumber, seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if f.Tag.Get("quiesce") != "-" && canHoldSecret(f.Type, mayBeNumber, seen) {
				return true
			}
		}
	}
	return false
}
