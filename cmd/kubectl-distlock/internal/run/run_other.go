//go:build !unix

package run

import (
	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// Command always fails on this platform, which lacks process groups and signals.
func Command(p *cli.Plugin) *cobra.Command {
	return &cobra.Command{
		Use:                "run NAME -- COMMAND [ARG...]",
		Short:              "Run a command while holding a lock (on Linux and macOS)",
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			p.Parsed = true
			return cli.ExitWith(cli.ExitRunFailed, "run works on Linux and macOS only: use acquire and release")
		},
	}
}
