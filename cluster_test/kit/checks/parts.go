package checks

import (
	"fmt"
	"strings"
	"testing"
)

// WantPart fails the test unless a text contains a part.
func WantPart(t testing.TB, text, part string) {
	t.Helper()
	if err := LacksPart(text, part); err != nil {
		t.Error(err)
	}
}

// LacksPart returns an error unless a text contains a part.
func LacksPart(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q is missing in:\n%s", part, text)
	}
	return nil
}
