package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	exitFailed = 1
	exitUsage  = 64
)

// Program is a benchmark with options of type O.
type Program[O any] struct {
	Name    string
	Parse   func(args []string, stderr io.Writer) (O, error)
	Measure func(ctx context.Context, o O, stdout, stderr io.Writer) error

	// Server is "", or the first argument with which this program runs as a server that the benchmark starts as a
	// separate process.
	Server string
	Serve  func(ctx context.Context, args []string, stderr io.Writer) error
}

// Main runs the program and exits.
func (p Program[O]) Main() {
	ctx, stop := harness.Interrupted()
	code := p.run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func (p Program[O]) run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if p.Server != "" && len(args) > 0 && args[0] == p.Server {
		return p.exit(p.Serve(ctx, args[1:], stderr), stderr)
	}
	o, err := p.Parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return exitUsage
	}
	return p.exit(p.Measure(ctx, o, stdout, stderr), stderr)
}

func (p Program[O]) exit(err error, stderr io.Writer) int {
	if err != nil {
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return exitFailed
	}
	return 0
}
