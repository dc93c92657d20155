package forms_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// The values were written by the real libraries: see testdata/README.md.
func TestExaminer_WhatLibrariesWriteEqualsItsRow(t *testing.T) {
	t.Parallel()
	tb := readTable(t)
	for _, writer := range []string{"laravel", "laravel-plain", "laravel-cache", "django", "django-naive", "django-serializer", "rails", "rails-berlin", "spring", "spring-generic", "go"} {
		name := asIs
		if strings.HasPrefix(writer, "spring") {
			name = camel
		}
		m := tb.products(t, mapping.JSON, name)
		for i := range tb.Rows {
			for row := range tb.Rows {
				held := readValue(t, fmt.Sprintf("%s.%d", writer, i+1))
				got := examine(t, m, forms.Rules{}, &tb.Rows[row], holds(held))
				if want := i == row; (got.Verdict == mapping.Equal) != want {
					t.Errorf("%s wrote row %d; beside row %d it is %s %s, by %q\n%s", writer, i+1, row+1, got.Verdict, got.Why,
						forms.NewExaminer(m, forms.Rules{}).Differing(&tb.Rows[row], holds(held)), held)
				}
			}
		}
	}
}

func TestExaminer_NamesFormatsThatOnlyTheirProgramsRead(t *testing.T) {
	t.Parallel()
	tb := readTable(t)
	files, err := filepath.Glob(filepath.Join(written, "foreign.*"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	want := map[string]string{"php-array": "PHP", "php-object": "PHP", "php-igbinary": "igbinary", "php-gzcompress": "zlib", "python-pickle": "pickle", "python-pickle2": "pickle", "gzip": "gzip",
		"ruby-marshal": "Marshal", "msgpack": "MessagePack", "java": "Java"}
	for _, file := range files {
		name := strings.TrimPrefix(filepath.Base(file), "foreign.")
		got := examine(t, tb.products(t, mapping.JSON, asIs), forms.Rules{}, &tb.Rows[0], holds(readValue(t, filepath.Base(file))))
		if got.Verdict != mapping.NotComparable || want[name] == "" || !strings.Contains(got.Why, want[name]) {
			t.Errorf("%s: %s, %q", name, got.Verdict, got.Why)
		}
		delete(want, name)
	}
	if len(want) > 0 {
		t.Errorf("no fixture of %v", want)
	}
}

func TestInspect_ReadsWhatPHPAndJavaWrite(t *testing.T) {
	t.Parallel()
	tb := readTable(t)
	for file, row := range map[string]int{"foreign.php-array": 0, "foreign.php-object": 0, "jackson-typed.1": 0, "jackson-typed.2": 1,
		"jackson-typed.3": 2, "fastjson2.1": 0, "fastjson2.2": 1, "fastjson2.3": 2} {
		m := tb.products(t, mapping.JSON, asIs)
		changed := mapping.Row{Values: slices.Clone(tb.Rows[row].Values)}
		changed.Values[2].Bytes = []byte{changed.Values[2].Bytes[0] ^ 1}
		var differing []string
		for _, c := range forms.NewSample(m, []*mapping.Row{&changed}, []mapping.Actual{holds(readValue(t, file))}).Columns {
			isRawBytes := file == "foreign.php-object" && c.Spec.Name == "uuid"
			if c.Differing > 0 || c.Unread > 0 && !isRawBytes {
				differing = append(differing, c.Spec.Name)
			}
		}
		if !slices.Equal(differing, []string{"is_active"}) {
			t.Errorf("%s differs in %q, want only is_active", file, differing)
		}
	}
}

func TestObjectsOf_FindsTheRowsWithinASession(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{"php", "jackson-typed", "fastjson2"} {
		objects := forms.ObjectsOf(holds(readValue(t, writer+".session")))
		rows := objects[forms.Place{Path: ".products", List: true}]
		if len(rows) != 3 || rows[1].Members["id"] != "2" || objects[forms.Place{}][0].Members["userid"] != "3" {
			t.Errorf("%s: got %v", writer, objects)
		}
	}
}
