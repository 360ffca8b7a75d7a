// Package cli has what all subcommands share: the connection, flags, output, completion and exit codes.
package cli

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

// Plugin is what all verbs share.
type Plugin struct {
	genericiooptions.IOStreams
	Stdout       io.Writer // Out without escaping
	Messages     *Messages // what people read, on ErrOut
	KubectlFlags *genericclioptions.ConfigFlags
	Parsed       bool // the command line; errors from then on are not errors of usage
	version      string
	DryRun       string // what --dry-run says, for the verbs that have it
}

// New returns a Plugin that has not read its kubeconfig yet.
func New(streams genericiooptions.IOStreams, version string) *Plugin {
	return &Plugin{version: version, IOStreams: streams, Stdout: streams.Out, Messages: &Messages{out: streams.ErrOut}, KubectlFlags: genericclioptions.NewConfigFlags(true)}
}

// RunE makes the RunE of a verb from what it does on the cluster that the flags name.
func (p *Plugin) RunE(run func(ctx context.Context, c *Cluster, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		p.Parsed = true
		if p.escapesOutput(cmd) {
			p.Out = printable.Writer{Writer: p.Stdout}
		}
		c, err := p.Connect()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// escapesOutput reports whether a subcommand's output is escaped. The exceptions are the output of a
// wrapped command, and objects that are not printed to a terminal.
func (p *Plugin) escapesOutput(cmd *cobra.Command) bool {
	format := cmd.Flag("output")
	isText := format == nil || slices.Contains([]string{"", formatWide, "text"}, format.Value.String())
	return cmd.Name() != "run" && (isText || printers.IsTerminal(p.Stdout))
}

// Printf writes a line of the output.
func (p *Plugin) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(p.Out, format+"\n", args...)
	return err
}

// Infof writes a line for people. It is no part of the output.
func (p *Plugin) Infof(format string, args ...any) {
	_, _ = fmt.Fprintf(p.Messages, "distlock: "+format+"\n", args...)
}

// Report writes an error for people.
func (p *Plugin) Report(err error) {
	if text := inspect.Explain(err).Error(); text != "" {
		_, _ = fmt.Fprintln(p.Messages, "error:", text)
	}
}

// ForEach does something for each of several. An error is reported at once, and keeps none of
// the others from it. The result is an exit code, that of the first error.
func ForEach[T any](p *Plugin, all []T, do func(T) error) (failed error) {
	for _, one := range all {
		if err := do(one); err != nil {
			p.Report(err)
			failed = cmp.Or(failed, error(ExitError{Code: ExitCode(err)}))
		}
	}
	return failed
}

// Examples indents the examples of a verb as the help wants them.
func Examples(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		b.WriteString("  " + strings.TrimSpace(line) + "\n")
	}
	return strings.TrimRight(b.String(), "\n")
}
