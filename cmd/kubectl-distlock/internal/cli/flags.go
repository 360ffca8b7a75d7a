package cli

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/internal/grammar"
)

// Restrict makes a flag reject values for which allowed reports false, with rule as the message.
func Restrict(cmd *cobra.Command, flag, rule string, allowed func() bool) {
	f := cmd.Flags().Lookup(flag)
	f.Value = restrictedValue{f.Value, rule, allowed}
	if f.DefValue == "0s" || f.DefValue == "[]" {
		f.DefValue = "" // hide a zero default in the help text
	}
}

type restrictedValue struct {
	flagValue
	rule    string
	allowed func() bool
}

// Set implements pflag.Value.
func (v restrictedValue) Set(text string) error {
	err := v.flagValue.Set(text)
	if _, hasEarlierRule := v.flagValue.(restrictedValue); hasEarlierRule && err != nil {
		return err
	}
	if err != nil || !v.allowed() {
		return errors.New(v.rule)
	}
	return nil
}

// DurationFlag is like FlagSet.DurationVar, and also accepts days, as annotations do.
func DurationFlag(cmd *cobra.Command, into *time.Duration, name string, value time.Duration, usage string) {
	*into = value
	cmd.Flags().Var((*durationValue)(into), name, usage)
}

type durationValue time.Duration

func (d *durationValue) String() string { return time.Duration(*d).String() }

// Type implements pflag.Value.
func (*durationValue) Type() string { return "duration" }

// Set implements pflag.Value.
func (d *durationValue) Set(text string) error {
	parsed, err := grammar.ParseDuration(text)
	*d = durationValue(parsed)
	return err
}

// The values of --dry-run, which are the same as in kubectl.
const (
	dryRunNone   = "none"
	DryRunClient = "client" // no change is sent
	dryRunServer = "server" // the API server checks each change, and stores none
)

// AddDryRun registers the flag --dry-run.
func (p *Plugin) AddDryRun(cmd *cobra.Command) {
	values := []string{dryRunNone, DryRunClient, dryRunServer}
	cmd.Flags().StringVar(&p.DryRun, "dry-run", dryRunNone, "Print the result without changing anything: none, client, or server to also have the API server validate the request.")
	cmd.Flag("dry-run").NoOptDefVal = DryRunClient
	Restrict(cmd, "dry-run", "must be none, client or server", func() bool { return slices.Contains(values, p.DryRun) })
	_ = cmd.RegisterFlagCompletionFunc("dry-run", cobra.FixedCompletions(values, NoFiles))
}

// IsDryRun reports whether changes must not be stored.
func (p *Plugin) IsDryRun() bool { return p.DryRun == DryRunClient || p.DryRun == dryRunServer }

// DryRunNote returns the dry-run suffix for a message about a change.
func (p *Plugin) DryRunNote() string {
	switch p.DryRun {
	case DryRunClient:
		return " (dry run)"
	case dryRunServer:
		return " (server dry run)"
	}
	return ""
}

// flagValue has the methods of pflag.Value.
type flagValue interface {
	String() string
	Set(text string) error
	Type() string
}
