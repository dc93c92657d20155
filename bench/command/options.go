package command

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Options are the flags that all benchmarks have.
type Options struct {
	JSON     bool     // print the JSON object only
	Only     []string // parts to measure
	Root     string   // folder of the sources that the node is built from
	Binary   string   // a node that was built before, or ""
	Profiles string   // folder for profiles, or ""
}

// Flags returns a set with the common flags. profiled describes what -profiles writes.
func (o *Options) Flags(name string, parts []string, profiled string, stderr io.Writer) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.SetOutput(stderr)
	all := strings.Join(parts, ",")
	o.Only = parts
	flags.Func("only", "what to measure, some of "+all+" (default all)", func(list string) error {
		o.Only = strings.Split(list, ",")
		for _, part := range o.Only {
			if !slices.Contains(parts, part) {
				return fmt.Errorf("%q is none of %s", part, all)
			}
		}
		return nil
	})
	flags.BoolVar(&o.JSON, "json", false, "print the JSON object only")
	flags.StringVar(&o.Root, "root", "..", "folder of the sources that the node is built from")
	flags.StringVar(&o.Binary, "node", "", "a quiesce-node that is built already")
	flags.StringVar(&o.Profiles, "profiles", "", "folder that gets "+profiled)
	return flags
}

// Parse parses all arguments into the flags.
func (o *Options) Parse(flags *flag.FlagSet, args []string) error {
	if err := flags.Parse(args); err != nil {
		return err
	}
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case o.Binary != "" && o.Profiles != "":
		return errors.New("-profiles needs a node that is built for it: leave out -node")
	}
	return nil
}

// Has reports whether a part must be measured.
func (o *Options) Has(part string) bool { return slices.Contains(o.Only, part) }

// Node returns the path of the node to measure, and builds it if necessary. With profiled, the node can write profiles.
func (o *Options) Node(t harness.T, profiled bool) string {
	t.Helper()
	if o.Binary != "" {
		return o.Binary
	}
	t.Log("building the node")
	return system.BuildNode(t, o.Root, profiled)
}
