package main

import (
	"go/build"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// test is a top-level test, example or fuzz test.
type test struct {
	module, folder string // relative to the repository
	name           string
	source         string // the whole function
}

func (t test) calls(function string) bool { return strings.Contains(t.source, function+"(t)") }

func (t test) isInWorkspace() bool { return t.module == "." || t.module == "client" }

// runBy returns the command that runs a test which the quick tier skips, and "" for a test of that tier.
func (t test) runBy() string {
	switch {
	case t.calls("tier.Extra"), t.calls("tier.Long"):
		return tier.Nightly
	case t.calls("tier.Full"):
		return tier.FullRun
	}
	return ""
}

// testName matches what follows "func ". The sources are formatted, so each function begins a line.
var testName = regexp.MustCompile(`^((?:Test|Example|Fuzz)[^(]*)\(`)

// findTests returns the tests of all modules.
func findTests(repository fs.FS) (tests []test, err error) {
	err = fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		if entry.IsDir() && isIgnored(entry.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}

		text, err := fs.ReadFile(repository, file)
		folder := path.Dir(file)
		module := moduleOf(repository, folder)
		for source := range strings.SplitSeq(string(text), "\nfunc ") {
			if found := testName.FindStringSubmatch(source); found != nil && found[1] != "TestMain" {
				tests = append(tests, test{module: module, folder: folder, name: found[1], source: source})
			}
		}
		return err
	})
	return tests, err
}

func isIgnored(folder string) bool {
	return folder[0] == '.' || folder[0] == '_' || folder == "testdata" || folder == "node_modules"
}

func moduleOf(repository fs.FS, folder string) string {
	for ; folder != "."; folder = path.Dir(folder) {
		if _, err := fs.Stat(repository, path.Join(folder, "go.mod")); err == nil {
			break
		}
	}
	return folder
}

// hasTestsOnThisSystem reports whether the build constraints leave a folder any file with tests.
func hasTestsOnThisSystem(folder string) bool {
	files, _ := build.ImportDir(folder, 0) // it lists the files even after an error, which go test reports
	return len(files.TestGoFiles)+len(files.XTestGoFiles) > 0
}
