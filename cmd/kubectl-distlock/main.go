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
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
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
		reportTermination(cmd, err)
	}
	return cli.ExitCode(err)
}

// fitOnScreen shortens the help of the root command. It omits kubectl's flags, which every subcommand lists, and puts the
// usage on one line.
var fitOnScreen = strings.NewReplacer(
	"{{if .HasAvailableLocalFlags}}", "{{if and .HasParent .HasAvailableLocalFlags}}",
	"\n  {{.CommandPath}} [command]", "{{if .HasParent}}\n {{end}} {{.CommandPath}} [command]",
)

// rootCommand returns kubectl distlock with all its subcommands.
func rootCommand(p *cli.Plugin) *cobra.Command {
	root := &cobra.Command{
		Use:   "kubectl-distlock",
		Short: "Inspect and manage distributed locks",
		Long:  "Manage distributed locks. Every subcommand accepts kubectl's flags, such as -n.",
		Example: cli.Examples(`
			kubectl distlock create staging
			kubectl distlock acquire staging --for 2h --reason "load test"
			kubectl distlock run staging --reentrant -- ./deploy.sh
			kubectl distlock release staging   # on a terminal; for a script, see acquire --help`),
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl distlock"},
		Version:       versionText(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetIn(p.In)
	root.SetOut(p.Out)
	root.SetErr(p.ErrOut)
	p.KubectlFlags.AddFlags(root.PersistentFlags())
	root.SetUsageTemplate(fitOnScreen.Replace(root.UsageTemplate()))
	p.CompleteKubectlFlags(root)
	addGroup(root, "Use a lock:", acquireCommand(p), run.Command(p), extendCommand(p), releaseCommand(p))
	addGroup(root, "See who holds it:", listCommand(p), describeCommand(p), timelineCommand(p), waitingCommand(p), uiCommand(p))
	addGroup(root, "Manage locks:", createCommand(p), pauseCommand(p), resumeCommand(p), revokeCommand(p), forgetCommand(p), deleteHint(p))
	const other = "Integrate and operate:"
	addGroup(root, other, waitCommand(p), agentCommand(p), testAgentCommand(p), copyCommand(p), keyCommand(p), doctorCommand(p), importCommand(p), raiseCommand(p), fleetCommand(p), versionCommand(p))
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	return root
}

func init() { cobra.EnableCommandSorting = false } // the help lists commands in the order of their use

// addGroup adds subcommands under one heading of the help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

func newPlugin(streams genericiooptions.IOStreams) *cli.Plugin {
	return cli.New(streams, versionText())
}
