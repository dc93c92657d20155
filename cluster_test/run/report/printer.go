package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// progress matches the lines that go test prints only with -v.
var progress = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME|ATTR) `)

// printer holds back the output of each test and package until their result is known.
type printer struct {
	to   io.Writer
	held map[testID][]string // here the name can be that of a subtest
}

func newPrinter(to io.Writer) *printer { return &printer{to: to, held: map[testID][]string{}} }

func (p *printer) add(e event) {
	id := testID{e.Package, e.Test}
	switch {
	case e.Action == "build-output":
		fmt.Fprint(p.to, e.Output)
	case e.Action == "output" && !progress.MatchString(e.Output):
		p.held[id] = append(p.held[id], e.Output)
	case e.Action == "fail" && e.Test == "":
		p.flushUnfinished(e.Package)
		p.flush(id)
	case e.Action == "fail":
		p.flush(id)
	case e.Action == "pass" && e.Test == "":
		p.held[id] = slices.DeleteFunc(p.held[id], func(line string) bool { return !strings.HasPrefix(line, "ok  \t") })
		p.flush(id)
	case e.isResult():
		delete(p.held, id)
	}
}

// flushUnfinished prints the tests that were running when their binary ended. One of them has the panic or the timeout.
func (p *printer) flushUnfinished(pkg string) {
	for id := range p.held {
		if id.pkg == pkg && id.name != "" {
			fmt.Fprintf(p.to, "--- UNFINISHED: %s\n", id.name)
			p.flush(id)
		}
	}
}

func (p *printer) flush(id testID) {
	fmt.Fprint(p.to, strings.Join(p.held[id], ""))
	delete(p.held, id)
}
