package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/internal/grammar"
)

// durationFlag is like FlagSet.DurationVar, and also accepts days, as annotations do.
func durationFlag(cmd *cobra.Command, into *time.Duration, name string, value time.Duration, usage string) {
	*into = value
	cmd.Flags().Var((*durationValue)(into), name, usage)
}

type durationValue time.Duration

func (d *durationValue) String() string { return time.Duration(*d).String() }

func (*durationValue) Type() string { return "duration" }

func (d *durationValue) Set(text string) error {
	parsed, err := grammar.ParseDuration(text)
	*d = durationValue(parsed)
	return err
}
