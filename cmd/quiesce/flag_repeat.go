package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// refuseRepeats makes each flag that takes one text refuse a second. Somebody who writes --key A --key B means both, and B would replace A
// without a word. Nobody means two numbers or durations, so those can still be overridden, as a wrapper script does. So can the global flags.
func refuseRepeats(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		child.Flags().VisitAll(func(f *pflag.Flag) {
			isGlobal := cmd.Root().PersistentFlags().Lookup(f.Name) == f
			isSwitch := f.NoOptDefVal != "" // as in --wait, which --wait=granted refines
			if f.Value.Type() == "string" && !isGlobal && !isSwitch {
				f.Value = &singleText{Value: f.Value, flag: f.Name}
			}
		})
		refuseRepeats(child)
	}
}

// singleText is the value of a flag that can be set only once.
type singleText struct {
	pflag.Value
	flag  string
	isSet bool
}

func (v *singleText) Set(text string) error {
	if v.isSet && text != v.String() {
		return repeatedFlagError(v.flag)
	}
	v.isSet = true
	return v.Value.Set(text)
}

// repeatedFlagError has the name of a flag that was given twice. Unlike the error of pflag, it quotes no value, which may have a password.
type repeatedFlagError string

func (e repeatedFlagError) Error() string {
	return "--" + string(e) + " takes only one value, but was given two"
}
