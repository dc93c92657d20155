package legacy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// Answer returns a value that encodes like v, but with former names: beside the present ones, or with only in their
// place. Below a former name, all names and values are the former ones.
func Answer(v any, only bool) any {
	if v == nil || len(changesOf(reflect.TypeOf(v))) == 0 {
		return v
	}
	return answer{v, only}
}

type answer struct {
	value any
	only  bool
}

func (a answer) MarshalJSON() ([]byte, error) {
	var present, out bytes.Buffer
	encoder := json.NewEncoder(&present)
	encoder.SetEscapeHTML(false) // the caller's encoder decides
	if err := encoder.Encode(a.value); err != nil {
		return nil, err
	}
	err := changesOf(reflect.TypeOf(a.value)).write(&out, present.Bytes(), a.only)
	return out.Bytes(), err
}

// Request returns the JSON object for a value such as into, with present names in place of former ones. It returns an
// error if both names of a field have different values, and leaves all other faults to the decoder.
func Request(body []byte, into any) ([]byte, error) {
	changed := changesOf(reflect.TypeOf(into))
	var members map[string]json.RawMessage
	if len(changed) == 0 || json.Unmarshal(body, &members) != nil {
		return body, nil
	}
	for name, c := range changed {
		value, given := members[c.former]
		if !given || c.former == "" {
			continue
		}
		if other, both := members[name]; both && !bytes.Equal(other, value) {
			return nil, fmt.Errorf("%s is the former name of %s, and their values differ: send only one of them", c.former, name)
		}
		members[name] = value
		delete(members, c.former)
	}
	return json.Marshal(members)
}

// changes has the members of a JSON object in which, or below which, something was renamed.
type changes map[string]change

type change struct {
	former string
	values names
	below  changes
}

var known sync.Map // reflect.Type -> changes

func changesOf(t reflect.Type) changes {
	found, ok := known.Load(t)
	if !ok {
		found, _ = known.LoadOrStore(t, findChanges(t, map[reflect.Type]bool{}))
	}
	return found.(changes)
}

// findChanges returns the changes of a struct, or of the elements of a list. within has the types that contain it.
func findChanges(t reflect.Type, within map[reflect.Type]bool) changes {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || within[t] {
		return nil
	}
	within[t] = true
	defer delete(within, t)

	found := changes{}
	for f := range t.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name != "":
			c := change{cmp.Or(fields[t][name], f.Tag.Get("legacy")), values[t][name], findChanges(f.Type, within)}
			if c.former != "" || len(c.values)+len(c.below) > 0 {
				found[name] = c
			}
		case f.Anonymous:
			maps.Copy(found, findChanges(f.Type, within))
		}
	}
	return found
}

// write translates what encoding/json has written, and keeps the order of members.
func (all changes) write(out *bytes.Buffer, document []byte, only bool) error {
	if len(all) == 0 || document[0] != '{' && document[0] != '[' {
		out.Write(document)
		return nil
	}
	in := json.NewDecoder(bytes.NewReader(document))
	if _, err := in.Token(); err != nil {
		return err
	}
	next, end := all.writeMember, byte('}')
	if document[0] == '[' {
		next, end = all.writeElement, ']'
	}
	out.WriteByte(document[0])
	for comma := ""; in.More(); comma = "," {
		out.WriteString(comma)
		if err := next(out, in, only); err != nil {
			return err
		}
	}
	return out.WriteByte(end)
}

func (all changes) writeElement(out *bytes.Buffer, in *json.Decoder, only bool) error {
	var element json.RawMessage
	if err := in.Decode(&element); err != nil {
		return err
	}
	return all.write(out, element, only)
}

func (all changes) writeMember(out *bytes.Buffer, in *json.Decoder, only bool) error {
	key, err := in.Token()
	if err != nil {
		return err
	}
	var value json.RawMessage
	if err := in.Decode(&value); err != nil {
		return err
	}

	name := key.(string)
	c := all[name]
	if !only {
		out.WriteString(strconv.Quote(name) + ":")
		if err := c.below.write(out, value, false); err != nil || c.former == "" {
			return err
		}
		out.WriteByte(',')
	}

	if former, renamed := c.values[string(bytes.Trim(value, `"`))]; renamed {
		value = []byte(strconv.Quote(former))
	}
	out.WriteString(strconv.Quote(cmp.Or(c.former, name)) + ":")
	return c.below.write(out, value, true)
}
