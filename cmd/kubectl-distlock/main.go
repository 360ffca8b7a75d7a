// Command kubectl-distlock is the kubectl plugin of DistLock. Install it on the PATH to enable kubectl distlock. Each
// subcommand has its own file. See docs/reference/kubectl.md.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/go-logr/logr"
	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/run"
	"github.com/distlock-dev/distlock/internal/supervisor"
)

func main() {
	if os.Getpid() == 1 {
		code, err := supervisor.RunAsInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			code = cli.ExitRunFailed
		}
		os.Exit(code)
	}
	os.Exit(execute(context.Background(), os.Args[1:], genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}))
}

// execute runs one command line and returns its exit code. Errors go to ErrOut.
func execute(ctx context.Context, args []string, streams genericiooptions.IOStreams) int {
	p := newPlugin(streams)
	root := rootCommand(p) //nolint:contextcheck // completions get the command's context
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(logr.NewContext(ctx, logr.Discard())) // client-go logs errors that it also returns
	if err == nil {
		return 0
	}
	if !p.Parsed {
		err = cli.ExplainUsage(err)
	}
	p.Report(err)
	if cmd.Name() == "acquire" {
		printFailingCommand(p, cmd, cli.ExitCode(err))
	}
	return cli.ExitCode(err)
}

// rootCommand returns kubectl distlock with all its subcommands.
func rootCommand(p *cli.Plugin) *cobra.Command {
	root := &cobra.Command{
		Use:   "kubectl-distlock",
		Short: "Inspect and manage distributed locks",
		Long:  `Inspect and manage distributed locks. Every subcommand accepts kubectl's flags, such as -n and --context.`,
		Example: cli.Examples(`
			kubectl distlock create ledger
			kubectl distlock run ledger -- sleep 60
			kubectl distlock list`),
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl distlock"},
		Version:       versionText(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetIn(p.In)
	root.SetOut(p.Out)
	root.SetErr(p.ErrOut)
	p.KubectlFlags.AddFlags(root.PersistentFlags())
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), // every subcommand lists kubectl's flags, so omit them here
		"{{if .HasAvailableLocalFlags}}", "{{if and .HasParent .HasAvailableLocalFlags}}", 1))
	p.CompleteKubectlFlags(root)
	root.AddCommand(
		createCommand(p), deleteHint(p), listCommand(p), describeCommand(p), timelineCommand(p), waitingCommand(p),
		acquireCommand(p), extendCommand(p), releaseCommand(p), run.Command(p), keyCommand(p), agentCommand(p), uiCommand(p),
		doctorCommand(p), pauseCommand(p), resumeCommand(p),
		revokeCommand(p), forgetCommand(p), raiseCommand(p), fleetCommand(p), versionCommand(p),
	)
	return root
}

func newPlugin(streams genericiooptions.IOStreams) *cli.Plugin {
	return cli.New(streams, versionText())
}
