package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// Values of --dry-run, as kubectl has them.
const (
	dryRunNone   = "none"
	dryRunClient = "client" // no change is sent
	dryRunServer = "server" // the API server checks each change, and stores none
)

func (p *plugin) addDryRun(cmd *cobra.Command) {
	values := []string{dryRunNone, dryRunClient, dryRunServer}
	cmd.Flags().StringVar(&p.dryRun, "dry-run", dryRunNone, "Print the result without changing anything: none, client, or server to also have the API server validate the request.")
	cmd.Flag("dry-run").NoOptDefVal = dryRunClient
	restrict(cmd, "dry-run", "must be none, client or server", func() bool { return slices.Contains(values, p.dryRun) })
	_ = cmd.RegisterFlagCompletionFunc("dry-run", cobra.FixedCompletions(values, noFiles))
}

// dryRunNote ends a line that tells of a change.
func (p *plugin) dryRunNote() string {
	switch p.dryRun {
	case dryRunClient:
		return " (dry run)"
	case dryRunServer:
		return " (server dry run)"
	}
	return ""
}
