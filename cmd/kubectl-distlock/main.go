// Command kubectl-distlock is the kubectl plugin of DistLock. Put it into the PATH, and
// kubectl distlock works. Each verb has a file of its name; docs/reference/kubectl.md is the reference.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/go-logr/logr"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/internal/supervisor"
)

func main() {
	if os.Getpid() == 1 {
		code, err := supervisor.RunAsInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			code = exitRunFailed
		}
		os.Exit(code)
	}
	os.Exit(execute(context.Background(), os.Args[1:], genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}))
}

// execute runs one command line and returns its exit code. Errors go to ErrOut.
func execute(ctx context.Context, args []string, streams genericiooptions.IOStreams) int {
	p := newPlugin(streams)
	root := p.command() //nolint:contextcheck // completions get the command's context
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(logr.NewContext(ctx, logr.Discard())) // client-go logs errors that it also returns
	if err == nil {
		return 0
	}
	if !p.understood {
		err = explainUsage(err)
	}
	p.report(err)
	if cmd.Name() == "acquire" {
		p.failEval(cmd, exitCode(err))
	}
	return exitCode(err)
}
