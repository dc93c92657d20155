package main

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/quiescehq/quiesce/bench/command"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == captureCommand {
		os.Args = slices.Delete(os.Args, 1, 2)
		command.Program[captureOptions]{Name: captureCommand, Parse: parseCapture, Measure: measureCapture, Server: readerCommand, Serve: runReader}.Main()
	}
	command.Program[options]{
		Name: "outbox", Parse: parse, Measure: measure,
		Server: bareCommand, Serve: runBareMember,
	}.Main()
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "outbox", goals, stdout, b.all)
}
