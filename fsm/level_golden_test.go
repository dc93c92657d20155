package fsm

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// A node stops when its log has a field that it does not know. This test sets each stored field alone, and compares the result
// with two kinds of tables in testdata/levels:
//
//	released-N.txt  has the fields of the release with level N, each with its level and a checksum of its encoding. Nothing
//	                rewrites it. A field that is in no such table needs a level above that of the last release.
//	present.txt     has each field that is newer than the last release, and what Op.For does with it. -update rewrites it.
//
// The fields of a mapping's specification and columns count too, although the log has them as JSON. The test cannot see a new value
// of an old field, such as another intent or mode, nor a new form of the texts that capture stores. Those need tests of their own.

var recordLevel = flag.Bool("record-level", false, "write testdata/levels/released-N.txt for the present level, which is being released")

const levelTables = "testdata/levels"

// readAsAbsent has the released fields that need no counterpart, because what they stored now means the same as their absence.
var readAsAbsent = map[string]bool{"mapping.Spec.SharesPrefix": true} // it was stored as owns_prefix: false

func TestLevel_EachStoredFieldHasItsLevelAndItsReductions(t *testing.T) {
	t.Parallel()
	stored := map[string]fieldForm{}
	var table strings.Builder
	for _, part := range partsOfOps(t) {
		part.addForms(stored)
		part.describe(&table)
		part.checkReduction(t, LevelMin)
	}
	addMappingForms(t, stored)

	checkMinLevel(t)
	checkAgainstReleases(t, stored)
	if t.Failed() {
		return // no flag may put a fault into a table
	}

	if *recordLevel {
		writeReleasedForms(t, stored)
	}
	checkPresentTable(t, table.String())
}

// fieldForm is what the nodes of a release rely on for one field.
type fieldForm struct {
	level    int
	checksum uint32 // of the encoding with only this field set; it also changes if another field is stored while it is zero
}

// opPart is a command, or the fields that each op has besides its command.
type opPart struct {
	name   string
	goType reflect.Type
	fields []storedField
}

func partsOfOps(t *testing.T) []opPart {
	partOf := func(name string, value any) opPart {
		goType := reflect.TypeOf(value)
		return opPart{name: name, goType: goType, fields: storedFieldsOf(t, name, goType)}
	}

	parts := []opPart{partOf("Op", Op{})}
	for _, info := range kinds {
		if info.decode != nil {
			parts = append(parts, partOf(info.name, namedCommand(t, info.name, "")))
		}
	}
	return parts
}

// with returns a new op in which only the given fields are set.
func (p opPart) with(fields ...storedField) Op {
	value := reflect.New(p.goType).Elem()
	for _, f := range fields {
		f.set(value)
	}

	if op, isOp := value.Interface().(Op); isOp {
		op.Command = Tick{}
		return op
	}
	return Op{Command: value.Interface().(Command)}
}

// has reports whether a field is set in an op.
func (p opPart) has(op Op, f storedField) bool {
	if p.goType == reflect.TypeFor[Op]() {
		return f.isSet(reflect.ValueOf(op))
	}
	return f.isSet(reflect.ValueOf(op.Command))
}

func (p opPart) addForms(stored map[string]fieldForm) {
	formOf := func(op Op) fieldForm { return fieldForm{level: op.Level(), checksum: crc32.ChecksumIEEE(op.Encode())} }

	stored[p.name] = formOf(p.with())
	for _, f := range p.fields {
		stored[f.name] = formOf(p.with(f))
	}
}

// describe writes the lines of present.txt for this part.
func (p opPart) describe(table *strings.Builder) {
	for _, f := range p.fields {
		op := p.with(f)
		if op.Level() == 0 {
			continue
		}

		outcome := "dropped"
		if op.For(LevelMin).Level() > LevelMin {
			outcome = "refused"
		}
		fmt.Fprintf(table, "%s: level %d, and %s before\n", f.name, op.Level(), outcome)
	}
}

// checkReduction demands that a reduction to a level keeps the fields which that level knows. It leaves out the fields for which
// the op is refused, because a refused op is never logged, whatever else it has lost.
func (p opPart) checkReduction(t *testing.T, level int) {
	if p.with().Level() > level {
		return
	}
	isRefused := func(f storedField) bool { return p.with(f).For(level).Level() > level }
	fields := slices.DeleteFunc(slices.Clone(p.fields), isRefused)

	op := p.with(fields...)
	reduced := op.For(level)
	if reduced.Level() > level {
		t.Errorf("%s: got level %d after a reduction to level %d, which accepts each of its fields alone", p.name, reduced.Level(), level)
	}
	if !reflect.DeepEqual(op, p.with(fields...)) {
		t.Errorf("%s: the reduction to level %d has changed the caller's op", p.name, level)
	}

	for _, f := range fields {
		own := p.with(f).Level()
		if own <= level && !p.has(reduced, f) {
			t.Errorf("%s has level %d, but a reduction to level %d drops it", f.name, own, level)
		}
	}
}

// checkMinLevel covers the field whose value is its level. It carries the level of what is in a mapping's JSON.
func checkMinLevel(t *testing.T) {
	for needed := LevelMin + 1; needed <= Level; needed++ {
		put := PutMapping{MinLevel: needed}
		for _, command := range []Command{put, PutCache{Mapping: put}} {
			if got := (Op{Command: command}).For(needed - 1).Level(); got != needed {
				t.Errorf("%T with MinLevel %d: got level %d after a reduction, want it unchanged", command, needed, got)
			}
		}
	}
}

// addMappingForms adds the fields of the JSON in PutMapping.Spec and PutMapping.Columns, which no reduction changes.
// The last release knows all of them. For a new one, the leader must set PutMapping.MinLevel, and this function the same level.
func addMappingForms(t *testing.T, stored map[string]fieldForm) {
	for _, goType := range []reflect.Type{reflect.TypeFor[mapping.Spec](), reflect.TypeFor[mapping.Column]()} {
		for _, f := range storedFieldsOf(t, goType.String(), goType) {
			value := reflect.New(goType).Elem()
			f.set(value)
			encoded, err := json.Marshal(value.Interface())
			if err != nil {
				t.Fatalf("%s: %v", f.name, err)
			}

			stored[f.name] = fieldForm{checksum: crc32.ChecksumIEEE(encoded)}
		}
	}
}

func checkAgainstReleases(t *testing.T, stored map[string]fieldForm) {
	releasedForms, lastLevel := readReleasedForms(t)
	if len(releasedForms) == 0 {
		if !*recordLevel {
			t.Errorf("%s has no table of a release", levelTables)
		}
		return
	}

	for _, name := range slices.Sorted(maps.Keys(releasedForms)) {
		got, exists := stored[name]
		switch want := releasedForms[name]; {
		case readAsAbsent[name]:
		case !exists:
			t.Errorf("%s was released, and is gone", name)
		case max(got.level, LevelMin) != max(want.level, LevelMin):
			t.Errorf("%s has level %d, and was released with level %d", name, got.level, want.level)
		case got.checksum != want.checksum:
			t.Errorf("%s was released with another encoding; a key has changed, or a new field is stored while it is zero", name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(stored)) {
		_, isReleased := releasedForms[name]
		switch level := stored[name].level; {
		case !isReleased && level <= lastLevel:
			t.Errorf("%s is new and has level %d, but nodes of level %d cannot read it; give it a higher level", name, level, lastLevel)
		case level > Level:
			t.Errorf("%s has level %d, but Level is only %d", name, level, Level)
		}
	}
}

const releasedFormLine = "%s %d %08x\n"

// readReleasedForms returns the fields of all releases, and the level of the last release.
func readReleasedForms(t *testing.T) (forms map[string]fieldForm, lastLevel int) {
	paths, err := filepath.Glob(filepath.Join(levelTables, "released-*.txt"))
	if err != nil {
		t.Fatal(err)
	}

	forms = map[string]fieldForm{}
	for _, path := range paths {
		var level int
		if _, err := fmt.Sscanf(filepath.Base(path), "released-%d.txt", &level); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		lastLevel = max(lastLevel, level)

		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(content)) {
			var name string
			var form fieldForm
			if _, err := fmt.Sscanf(line, releasedFormLine, &name, &form.level, &form.checksum); err != nil {
				t.Fatalf("%s: line %q: %v", path, line, err)
			}
			forms[name] = form
		}
	}
	return forms, lastLevel
}

func writeReleasedForms(t *testing.T, stored map[string]fieldForm) {
	path := filepath.Join(levelTables, fmt.Sprintf("released-%d.txt", Level))
	if _, err := os.Stat(path); err == nil {
		t.Fatalf("%s exists, and a level is recorded only once", path)
	}

	var content []byte
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		content = fmt.Appendf(content, releasedFormLine, name, stored[name].level, stored[name].checksum)
	}
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
}

func checkPresentTable(t *testing.T, got string) {
	path := filepath.Join(levelTables, "present.txt")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs; if that is meant, run the test with -update: %s", path, firstDifference(got, string(want)))
	}
}

// storedField is a number, text or flag somewhere in a value. Its functions take that whole value.
type storedField struct {
	name  string // such as CaptureChanges.Tables[].Routine
	set   func(reflect.Value)
	isSet func(reflect.Value) bool
}

// storedFieldsOf returns all fields in a type. A slice or a map gets one element, which the fields in it share.
func storedFieldsOf(t *testing.T, name string, goType reflect.Type) []storedField {
	const depthMax = 16
	if strings.Count(name, ".") > depthMax {
		t.Fatalf("%s contains itself, which this test cannot fill", name)
	}

	switch goType.Kind() {
	case reflect.Struct:
		return fieldsInStruct(t, name, goType)
	case reflect.Pointer:
		return fieldsBehindPointer(t, name, goType)
	case reflect.Slice, reflect.Array:
		return fieldsInList(t, name, goType)
	case reflect.Map:
		return fieldsInMap(t, name, goType)
	}

	sample := sampleOfField(t, name, goType)
	return []storedField{{
		name:  name,
		set:   func(v reflect.Value) { v.Set(sample) },
		isSet: func(v reflect.Value) bool { return !v.IsZero() },
	}}
}

func fieldsInStruct(t *testing.T, name string, goType reflect.Type) (all []storedField) {
	for i := range goType.NumField() {
		field := goType.Field(i)
		isVisible := field.IsExported() || field.Anonymous
		if !isVisible || field.Tag.Get("cbor") == "-" || field.Type == reflect.TypeFor[Command]() {
			continue
		}

		path := name + "." + field.Name
		if !field.IsExported() { // it only groups some fields of the outer struct
			path = name
		}

		inside := storedFieldsOf(t, path, field.Type)
		if len(inside) == 0 {
			t.Fatalf("%s.%s has nothing that this test can fill", name, field.Name)
		}
		for _, inner := range inside {
			all = append(all, storedField{
				name:  inner.name,
				set:   func(v reflect.Value) { inner.set(v.Field(i)) },
				isSet: func(v reflect.Value) bool { return inner.isSet(v.Field(i)) },
			})
		}
	}
	return all
}

func fieldsBehindPointer(t *testing.T, name string, goType reflect.Type) (all []storedField) {
	for _, inner := range storedFieldsOf(t, name, goType.Elem()) {
		set := func(v reflect.Value) {
			if v.IsNil() {
				v.Set(reflect.New(goType.Elem()))
			}
			inner.set(v.Elem())
		}
		isSet := func(v reflect.Value) bool { return !v.IsNil() && inner.isSet(v.Elem()) }
		all = append(all, storedField{name: inner.name, set: set, isSet: isSet})
	}
	return all
}

func fieldsInList(t *testing.T, name string, goType reflect.Type) (all []storedField) {
	for _, inner := range storedFieldsOf(t, name+"[]", goType.Elem()) {
		set := func(v reflect.Value) {
			if v.Len() == 0 {
				v.Set(reflect.MakeSlice(goType, 1, 1))
			}
			inner.set(v.Index(0))
		}
		isSet := func(v reflect.Value) bool { return v.Len() > 0 && inner.isSet(v.Index(0)) }
		all = append(all, storedField{name: inner.name, set: set, isSet: isSet})
	}
	return all
}

func fieldsInMap(t *testing.T, name string, goType reflect.Type) (all []storedField) {
	// The entry of a map cannot be changed in place, so it is copied into a struct and back.
	entryType := reflect.StructOf([]reflect.StructField{{Name: "Key", Type: goType.Key()}, {Name: "Value", Type: goType.Elem()}})
	entryOf := func(v reflect.Value) reflect.Value {
		entry := reflect.New(entryType).Elem()
		for _, key := range v.MapKeys() {
			entry.Field(0).Set(key)
			entry.Field(1).Set(v.MapIndex(key))
		}
		return entry
	}

	for _, inner := range storedFieldsOf(t, name+"[]", entryType) {
		set := func(v reflect.Value) {
			entry := entryOf(v)
			inner.set(entry)
			v.Set(reflect.MakeMap(goType))
			v.SetMapIndex(entry.Field(0), entry.Field(1))
		}
		isSet := func(v reflect.Value) bool { return inner.isSet(entryOf(v)) }
		all = append(all, storedField{name: inner.name, set: set, isSet: isSet})
	}
	return all
}

// sampleOfField returns the value that a field is set to. The released checksums depend on it, so it must never change.
func sampleOfField(t *testing.T, name string, goType reflect.Type) reflect.Value {
	sample := reflect.New(goType).Elem()
	switch {
	case strings.HasSuffix(name, ".MinLevel"):
		sample.SetInt(7) // the first level that had this field
	case sample.Kind() == reflect.Bool:
		sample.SetBool(true)
	case sample.Kind() == reflect.String:
		sample.SetString("x")
	case sample.CanInt():
		sample.SetInt(1)
	case sample.CanUint():
		sample.SetUint(1)
	default:
		t.Fatalf("%s has the type %s, which this test cannot fill", name, goType)
	}
	return sample
}
