// Command cmd prints the folder with the programs of the control plane or, with -node, of a
// real node. If there is none, it creates it: see package assets. This is the only line on
// standard output. The progress goes to standard error.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

func main() {
	from := flag.String("from", string(assets.FromAnywhere),
		`where to take what is not cached: "download" for releases, "modules" to build, "anywhere" for the first that works`)
	node := flag.Bool("node", false, "kubelet and kube-scheduler instead of the control plane")
	kubernetes := flag.String("kubernetes", "", `minor version of the control plane, such as "1.32"; the newest where it is empty`)
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "assets: unexpected argument %q\n", flag.Arg(0))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ensure := assets.Ensure
	if *node {
		ensure = assets.EnsureNode
	}
	folder, err := ensure(ctx, assets.Options{From: assets.Source(*from), Log: os.Stderr, Kubernetes: *kubernetes})
	if err != nil {
		fmt.Fprintln(os.Stderr, "assets:", err)
		os.Exit(1) //nolint:gocritic // exitAfterDefer: the process ends here, and its signal handler with it
	}
	fmt.Println(folder)
}
