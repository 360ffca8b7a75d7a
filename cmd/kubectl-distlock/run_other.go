//go:build !unix

package main

import (
	"github.com/spf13/cobra"
)

// runCommand always fails on this platform, which lacks process groups and signals.
func (p *plugin) runCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "run NAME -- COMMAND [ARG...]",
		Short:              "Run a command while holding a lock (on Linux and macOS)",
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			p.understood = true
			return exitWith(exitRunFailed, "run works on Linux and macOS only: use acquire and release")
		},
	}
}
