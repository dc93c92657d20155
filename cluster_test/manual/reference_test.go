package manual

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/node/config"
)

var updateDocs = flag.Bool("update", false, "write the error codes into docs/api.md")

// docText returns a file by its path from the root of the repository.
func docText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDocs_ErrorCodesAreThoseOfTheAPI(t *testing.T) {
	t.Parallel()
	var want strings.Builder
	before, _, _ := strings.Cut(docText(t, "docs/api.md"), "## Error codes")
	want.WriteString(before + "## Error codes\n\n<!-- Written by: go test ./cluster_test/manual -run ErrorCodes -update -->\n\n" +
		"A refusal of the HTTP API is a problem (RFC 9457). Programs decide by its `code`; its `title` and `detail` are for people.\n" +
		"`/openapi.json` says which codes each operation may answer. In Go the code is `client.Error.Code`.\n\n| status | codes |\n|---|---|\n")
	byStatus := map[int][]string{}
	for _, code := range slices.Sorted(maps.Keys(api.Meanings)) {
		status := api.Meanings[code].Status
		byStatus[status] = append(byStatus[status], "`"+string(code)+"`")
	}
	for _, status := range slices.Sorted(maps.Keys(byStatus)) {
		fmt.Fprintf(&want, "| %d | %s |\n", status, strings.Join(byStatus[status], ", "))
	}
	if *updateDocs {
		if err := os.WriteFile("../../docs/api.md", []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if docText(t, "docs/api.md") != want.String() {
		t.Error("docs/api.md is out of date: go test ./cluster_test/manual -run ErrorCodes -update")
	}
}

func TestDocs_ConfigurationHasEverySetting(t *testing.T) {
	t.Parallel()
	text := docText(t, "docs/configuration.md")
	var walk func(of reflect.Type, path string)
	walk = func(of reflect.Type, path string) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			walk(of.Elem(), path)
		case reflect.Struct:
			for field := range of.Fields() {
				name := field.Tag.Get("yaml")
				if name == "" || name == "-" {
					continue
				}
				if !regexp.MustCompile(`\b` + name + ":").MatchString(text) {
					t.Errorf("docs/configuration.md lacks %s%s", path, name)
				}
				walk(field.Type, path+name+".")
			}
		}
	}
	walk(reflect.TypeFor[config.Config](), "")
}

var (
	docLink    = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	docHeading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInSlugs = regexp.MustCompile(`[^\pL\pN _-]`)
)

func TestDocs_LinksLeadSomewhereAndTheReadmeToEveryPage(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) < 20 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	paths := []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md", "bench/README.md", "deploy/helm/README.md",
		"deploy/monitoring/metrics.md"}
	readme := docText(t, "README.md") + strings.ReplaceAll(docText(t, "docs/README.md"), "](", "](docs/") // with the index that it links
	for _, path := range pages {
		path = strings.TrimPrefix(path, "../../")
		if paths = append(paths, path); !strings.Contains(readme, "("+path) {
			t.Errorf("the README does not lead to %s", path)
		}
	}
	forContributors, err := filepath.Glob("../../contributing/*.md")
	if err != nil || len(forContributors) == 0 {
		t.Fatalf("%d pages for contributors, %v", len(forContributors), err)
	}
	for _, path := range forContributors {
		paths = append(paths, strings.TrimPrefix(path, "../../"))
	}
	for _, path := range paths {
		for _, found := range docLink.FindAllStringSubmatch(docText(t, path), -1) {
			file, anchor, _ := strings.Cut(found[1], "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(filepath.Join("../..", target)); err != nil || anchor != "" && !slices.Contains(anchors(docText(t, target)), anchor) {
				t.Errorf("%s: %s leads nowhere", path, found[1])
			}
		}
	}
}

// Messages, help texts and alerts name pages of the manual, and some also a section.
func TestDocs_PagesThatProgramsAndAlertsNameExist(t *testing.T) {
	t.Parallel()
	page := regexp.MustCompile(`\b(docs/[a-z-]+\.md)(?:#([a-z-]+))?`)
	named := 0
	for _, folder := range []string{"client", "cmd", "deploy", "examples", "httpapi", "internal"} {
		err := fs.WalkDir(os.DirFS("../.."), folder, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			for _, found := range page.FindAllStringSubmatch(docText(t, path), -1) {
				named++
				text, err := os.ReadFile(filepath.Join("../..", found[1]))
				if err != nil || (found[2] != "" && !slices.Contains(anchors(string(text)), found[2])) {
					t.Errorf("%s: %s leads nowhere", path, found[0])
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if named < 50 {
		t.Errorf("only %d pages are named", named)
	}
}

func anchors(text string) (all []string) {
	for _, found := range docHeading.FindAllStringSubmatch(text, -1) {
		all = append(all, strings.ReplaceAll(notInSlugs.ReplaceAllString(strings.ToLower(found[1]), ""), " ", "-"))
	}
	return all
}

func TestDocs_InternalsNameFilesThatExist(t *testing.T) {
	t.Parallel()
	named := regexp.MustCompile("`(\\w+/[\\w/.]+)`").FindAllStringSubmatch(docText(t, "contributing/internals.md"), -1)
	if len(named) < 10 {
		t.Fatalf("only %d files are named", len(named))
	}
	for _, found := range named {
		if _, err := os.Stat(filepath.Join("../..", found[1])); err != nil {
			t.Error(err)
		}
	}
}

func TestDocs_ExampleOfATestIsOneThatRuns(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(docText(t, "docs/sdk.md"), "## Test your application")
	_, example, _ := strings.Cut(section, "```go\n")
	example, _, found := strings.Cut(example, "```\n")
	if !found || !strings.Contains(docText(t, "quiescetest/page_test.go"), example) {
		t.Error("docs/sdk.md does not show quiescetest/page_test.go")
	}
}
