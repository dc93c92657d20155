package checks

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Source returns the text of a file of the repository.
func Source(t harness.T, name string) string {
	text, err := os.ReadFile(filepath.Join(harness.Root(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var indented = regexp.MustCompile(`(?m)(^    .*\n)+`)

// Printed returns the first indented block of a page that has the given text.
func Printed(t harness.T, page, text string) string {
	for _, block := range indented.FindAllString(Source(t, page), -1) {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no commands with %q", page, text)
	return ""
}
