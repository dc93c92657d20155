package main

import (
	"context"
	"io"

	"github.com/quiescehq/quiesce/bench/command"
)

func main() {
	command.Program[options]{Name: "outbox", Parse: parse, Measure: measure}.Main()
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "outbox", goals, stdout, b.all)
}
