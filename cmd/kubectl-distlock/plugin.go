package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
)

// plugin is what all verbs share.
type plugin struct {
	genericiooptions.IOStreams
	stdout       io.Writer // Out without escaping
	messages     *messages // what people read, on ErrOut
	kubectlFlags *genericclioptions.ConfigFlags
	understood   bool   // the command line; errors from then on are not errors of usage
	dryRun       string // what --dry-run says, for the verbs that have it
}

func newPlugin(streams genericiooptions.IOStreams) *plugin {
	return &plugin{IOStreams: streams, stdout: streams.Out, messages: &messages{out: streams.ErrOut}, kubectlFlags: genericclioptions.NewConfigFlags(true)}
}

// command is kubectl distlock with all its verbs.
func (p *plugin) command() *cobra.Command {
	root := &cobra.Command{
		Use:   "kubectl-distlock",
		Short: "Inspect and manage distributed locks",
		Long: `Inspect and manage distributed locks, and run commands under them. Every subcommand accepts
kubectl's flags, such as -n and --context.`,
		Example: examples(`
			# Create a lock, run a command while holding it, and list the holders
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
	p.kubectlFlags.AddFlags(root.PersistentFlags())
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), // each command lists kubectl's flags, and so they are left out here
		"{{if .HasAvailableLocalFlags}}", "{{if and .HasParent .HasAvailableLocalFlags}}", 1))
	p.completeKubectlFlags(root)
	root.AddCommand(
		p.createCommand(), p.deleteHint(), p.listCommand(), p.describeCommand(), p.timelineCommand(), p.waitingCommand(),
		p.acquireCommand(), p.releaseCommand(), p.runCommand(), p.keyCommand(), p.agentCommand(), p.uiCommand(),
		p.doctorCommand(), p.pauseCommand(), p.resumeCommand(),
		p.revokeCommand(), p.raiseCommand(), p.fleetCommand(), p.versionCommand(),
	)
	return root
}

// verb makes the RunE of a verb from what it does on the cluster that the flags name.
func (p *plugin) verb(run func(ctx context.Context, c *cluster, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		p.understood = true
		if p.escapesOutput(cmd) {
			p.Out = printable.Writer{Writer: p.stdout}
		}
		c, err := p.connect()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// escapesOutput reports whether a subcommand's output is escaped. The exceptions are the output of a
// wrapped command, and objects that are not printed to a terminal.
func (p *plugin) escapesOutput(cmd *cobra.Command) bool {
	format := cmd.Flag("output")
	isText := format == nil || slices.Contains([]string{"", formatWide, "text"}, format.Value.String())
	return cmd.Name() != "run" && (isText || printers.IsTerminal(p.stdout))
}

// print writes a line of the output.
func (p *plugin) print(format string, args ...any) error {
	_, err := fmt.Fprintf(p.Out, format+"\n", args...)
	return err
}

// say writes a line for people. It is no part of the output.
func (p *plugin) say(format string, args ...any) {
	_, _ = fmt.Fprintf(p.messages, "distlock: "+format+"\n", args...)
}

// report writes an error for people.
func (p *plugin) report(err error) {
	if text := inspect.Explain(err).Error(); text != "" {
		_, _ = fmt.Fprintln(p.messages, "error:", text)
	}
}

// forEach does something for each of several. An error is reported at once, and keeps none of
// the others from it. The result is an exit code, that of the first error.
func forEach[T any](p *plugin, all []T, do func(T) error) (failed error) {
	for _, one := range all {
		if err := do(one); err != nil {
			p.report(err)
			failed = cmp.Or(failed, error(exitError{code: exitCode(err)}))
		}
	}
	return failed
}

// examples indents the examples of a verb as the help wants them.
func examples(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		b.WriteString("  " + strings.TrimSpace(line) + "\n")
	}
	return strings.TrimRight(b.String(), "\n")
}
