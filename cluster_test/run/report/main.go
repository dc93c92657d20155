// Command report turns the output of go test -json into that of scripts/test.sh.
//
//	report print [-v]   prints a line for each package, and the output of the tests that failed, or with -v of all tests
//	report sum          prints the slowest tests, and a line that counts all tests and says what runs the skipped ones
//
// Both read the events from standard input. The exit code says nothing about the tests, because go test has its own.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
)

const exitUsage = 64

// event is a line of go test -json.
type event struct {
	Elapsed    float64 // seconds
	Action     string
	Package    string
	Test       string // empty for an event of the package
	Output     string
	Key, Value string // of an attribute
}

// testID names a top-level test, or the package itself.
type testID struct{ pkg, name string }

func (e event) topLevel() testID {
	name, _, _ := strings.Cut(e.Test, "/")
	return testID{e.Package, name}
}

func (e event) isResult() bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "print":
		readEvents(os.Stdin, newPrinter(os.Stdout).add)
	case "print -v":
		readEvents(os.Stdin, func(e event) { fmt.Print(e.Output) })
	case "sum":
		total := newSummary()
		readEvents(os.Stdin, total.add)
		total.print(os.Stdout)
	default:
		fmt.Fprintln(os.Stderr, "usage: go test -json ./... | report (print [-v] | sum)")
		os.Exit(exitUsage)
	}
}

// readEvents treats a line that is not JSON as output of the build, so that the line is not lost.
func readEvents(from io.Reader, add func(event)) {
	lines := bufio.NewReader(from)
	for {
		line, _ := lines.ReadBytes('\n')
		if len(line) == 0 {
			return
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		add(e)
	}
}
