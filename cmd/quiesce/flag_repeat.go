package main

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// refuseRepeats makes each flag that takes one value refuse a second, which would otherwise replace the first without a word.
// The global flags may still be overridden, as a shell alias needs.
func refuseRepeats(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		child.Flags().VisitAll(func(f *pflag.Flag) {
			_, isList := f.Value.(pflag.SliceValue)
			isSwitch := f.NoOptDefVal != ""
			isGlobal := cmd.Root().PersistentFlags().Lookup(f.Name) == f
			if !isList && !isSwitch && !isGlobal && f.Value.Type() != "stringToString" {
				f.Value = &singleValue{Value: f.Value}
			}
		})
		refuseRepeats(child)
	}
}

// singleValue is the value of a flag that can be set only once.
type singleValue struct {
	pflag.Value
	given *string
}

func (v *singleValue) Set(text string) error {
	if v.given != nil && *v.given != text {
		return errors.New("the flag takes only one value, and was already given another")
	}
	v.given = &text
	return v.Value.Set(text)
}
