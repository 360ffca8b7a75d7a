// Command deploy installs the checkout into kubectl's current context, or uninstalls it. It implements `make deploy` and
// `make undeploy`, runs at the root of the repository, and needs only Go and kubectl.
//
// It is a separate module, so that DistLock's users do not depend on go-containerregistry.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// options are the Makefile's variables. Errors use those names, because that is what the user has typed.
type options struct {
	image   string // the repository to push to, or empty to load the image into a local cluster
	version string // compiled into the programs
	arch    string // comma-separated, or empty for the nodes' architectures
	confirm string // the name of a context that may be changed without a prompt
	timeout time.Duration
	resume  bool // whether an uninstall starts the waiting Jobs
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	action, o, err := parse(args)
	if err != nil {
		return err
	}
	c, err := currentCluster(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("Context: %s (%s)\n", c.context, c.server)
	if err := c.inspect(ctx); err != nil {
		return err
	}
	if action == "uninstall" {
		return uninstall(ctx, c, o)
	}
	return install(ctx, c, o)
}

// parse returns the action, which is install or uninstall, and its options.
func parse(args []string) (action string, o options, err error) {
	flags := flag.NewFlagSet("deploy", flag.ContinueOnError)
	flags.StringVar(&o.image, "image", "", "IMAGE: the repository to push to")
	flags.StringVar(&o.version, "version", "devel", "VERSION: the version that the programs report")
	flags.StringVar(&o.arch, "arch", "", "ARCH: the architectures to build for; by default those of the nodes")
	flags.StringVar(&o.confirm, "confirm", "", "CONFIRM: the context to change without a prompt")
	timeout := flags.String("timeout", "3m", "TIMEOUT: the limit of each wait")
	resume := flags.String("resume", "false", "RESUME: whether to start the waiting Jobs after an uninstall")
	if err := flags.Parse(args); err != nil {
		return "", o, err
	}
	if action = flags.Arg(0); flags.NArg() != 1 || action != "install" && action != "uninstall" {
		return "", o, errors.New("usage: deploy [FLAG...] install|uninstall")
	}
	if o.timeout, err = time.ParseDuration(*timeout); err != nil || o.timeout <= 0 {
		return "", o, fmt.Errorf("TIMEOUT is %q: use a positive duration, such as 5m", *timeout)
	}
	if o.resume, err = strconv.ParseBool(*resume); err != nil {
		return "", o, fmt.Errorf("RESUME is %q: use true or false", *resume)
	}
	return action, o, nil
}
