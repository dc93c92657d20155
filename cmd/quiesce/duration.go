package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

// durationFlag makes a flag of package pflag read durations as files do, with days, weeks and units in words.
type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(text string) error {
	span, err := yamlfile.ParseDuration(text)
	if err != nil {
		return err
	}
	return f.Value.Set(span.String())
}

// acceptDays turns each duration flag of a command and its subcommands into a durationFlag.
func acceptDays(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // so that the help does not show it
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, below := range cmd.Commands() {
		acceptDays(below)
	}
}
