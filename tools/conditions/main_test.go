package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConditions_OnlyThoseWithoutParenthesesAreRefused(t *testing.T) {
	for condition, want := range map[string]int{
		"a && b || c":      exitFound,
		"a || b && c":      exitFound,
		"f(a || b && c)":   exitFound,
		"a || (b || c&&d)": exitFound,
		"(a && b) || c":    0,
		"a && (b || c)":    0,
		"a || b || c":      0,
		`"a && b || c"`:    0,
		"a &&":             exitUnreadable,
	} {
		path := filepath.Join(t.TempDir(), "sample.go")
		if err := os.WriteFile(path, fmt.Appendf(nil, "package sample\n\nvar _ = %s\n", condition), 0o600); err != nil {
			t.Fatal(err)
		}

		var output strings.Builder
		code := run([]string{path}, &output, &output)
		if namesLine := strings.Contains(output.String(), path+":3:"); code != want || namesLine != (want != 0) {
			t.Errorf("%s: got the exit code %d and %q, want %d and the line of any fault", condition, code, output.String(), want)
		}
	}
}
