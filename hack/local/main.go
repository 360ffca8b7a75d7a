// Command local runs a control plane with DistLock's CRDs, RBAC and policies in the
// background: `make up` and `make down`. The controller is part of it only with
// the flag -programs. Otherwise, run it with the printed KUBECONFIG.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

const usage = `usage: local [-dir DIR] [-programs DIR] up|down|status

  up      start a control plane in the background, unless it is running, wait until
          it is ready, and print how to use it
  down    stop it and remove DIR, even if it was killed
  status  report whether it is running, and exit with code 0 if so

To run several control planes, give each its own -dir.
`

// commands maps each subcommand's name to its function. supervise is internal: the up command runs it in the
// background.
var commands = map[string]func(context.Context, stateDir) error{
	"up": up, "down": down, "status": status, "supervise": supervise,
}

// programs is the directory of the controller and the plugin, or empty.
var programs = flag.String("programs", "", "directory with manager and kubectl-distlock; if it is set, up also starts that controller")

func main() {
	flag.Usage = func() { _, _ = fmt.Fprint(flag.CommandLine.Output(), usage); flag.PrintDefaults() }
	dir := flag.String("dir", filepath.Join("bin", "local"), "directory for the control plane's data, keys and logs")
	flag.Parse()
	command, known := commands[flag.Arg(0)]
	if !known || flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(command, *dir); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", flag.Arg(0), err)
		os.Exit(1)
	}
}

func run(command func(context.Context, stateDir) error, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	return command(ctx, stateDir(dir))
}
