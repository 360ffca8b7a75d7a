// Command assets prints the directory of the control plane binaries, and installs them
// first if necessary. Progress goes to standard error.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

func main() {
	options := assets.Options{Log: os.Stderr}
	flag.Func("from", "source of binaries that are not cached: download, conda-forge or modules (default: all, in this order)", func(source string) error {
		options.From = append(options.From, assets.Source(source))
		return nil
	})
	node := flag.Bool("node", false, "kubelet and kube-scheduler instead of the control plane")
	flag.StringVar(&options.Kubernetes, "kubernetes", "", `minor version such as "1.32", or "newest" (default: the newest that is prebuilt)`)
	packages := flag.String("compile", "", "instead of installing the binaries, compile these packages, separated by spaces")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "assets: unexpected argument %q\n", flag.Arg(0))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, options, *node, strings.Fields(*packages)); err != nil {
		fmt.Fprintln(os.Stderr, "assets:", err)
		os.Exit(1) //nolint:gocritic // exitAfterDefer: the process ends here, and its signal handler with it
	}
}

func run(ctx context.Context, options assets.Options, node bool, packages []string) error {
	if len(packages) > 0 {
		return assets.Compile(ctx, options.Log, packages...)
	}
	ensure := assets.Ensure
	if node {
		ensure = assets.EnsureNode
	}
	dir, err := ensure(ctx, options)
	if err == nil {
		fmt.Println(dir)
	}
	return err
}
