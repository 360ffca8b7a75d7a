// Package cli contains the code that all subcommands share: the connection, flags, output, completion and exit codes.
package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
)

// Plugin holds the state that all subcommands share.
type Plugin struct {
	genericiooptions.IOStreams
	Stdout       io.Writer // Out without escaping
	Messages     *Messages // diagnostics, on ErrOut
	KubectlFlags *genericclioptions.ConfigFlags
	Parsed       bool // whether the command line is parsed; later errors are not usage errors
	version      string
	DryRun       string // the value of --dry-run
}

// New returns a Plugin that has not read its kubeconfig yet.
func New(streams genericiooptions.IOStreams, version string) *Plugin {
	return &Plugin{version: version, IOStreams: streams, Stdout: streams.Out, Messages: &Messages{out: streams.ErrOut}, KubectlFlags: genericclioptions.NewConfigFlags(true)}
}

// Version returns the version of the plugin.
func (p *Plugin) Version() string { return p.version }

// RunE adapts a function that needs a cluster to cobra's RunE.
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

// Infof writes a diagnostic line to standard error.
func (p *Plugin) Infof(format string, args ...any) {
	_, _ = fmt.Fprintf(p.Messages, "distlock: "+format+"\n", args...)
}

// CanConfirm reports whether the user is at a terminal, and can answer a question.
func (p *Plugin) CanConfirm() bool {
	in, isFile := p.In.(*os.File)
	return isFile && printers.IsTerminal(in) && printers.IsTerminal(p.ErrOut)
}

// Confirm asks a question if the user is at a terminal, and reports whether the answer is yes. Without a terminal, it
// reports true.
func (p *Plugin) Confirm(question string) bool {
	if !p.CanConfirm() {
		return true
	}
	_, _ = fmt.Fprintf(p.Messages, "%s [y/N] ", question)
	answer, _ := bufio.NewReader(p.In).ReadString('\n') // an error is no answer
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
}

// Report writes an error to standard error.
func (p *Plugin) Report(err error) {
	if text := inspect.Explain(err).Error(); text != "" {
		_, _ = fmt.Fprintln(p.Messages, "error:", text)
	}
}

// ForEach calls do for each item. It reports each error and continues, and returns the exit code of the first.
func ForEach[T any](p *Plugin, all []T, do func(T) error) (failed error) {
	for _, one := range all {
		if err := do(one); err != nil {
			p.Report(err)
			failed = cmp.Or(failed, error(ExitError{Code: ExitCode(err)}))
		}
	}
	return failed
}
