package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// waitTimeout limits every wait, except the wait for the next CronJob tick.
const waitTimeout = time.Minute

type demo struct {
	cluster     *cluster.Cluster
	replicas    []*faults.Replica
	podObserver *podObserver
}

// setUp starts a control plane with DistLock, and two replicas of the controller.
func setUp(ctx context.Context) (*demo, error) {
	heading("Starting a local Kubernetes control plane with DistLock")
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	c, err := cluster.Start(ctx, cluster.Options{Log: indented{os.Stdout}})
	if err != nil {
		return nil, err
	}
	d := &demo{cluster: c}
	if err := d.install(ctx, root); err != nil {
		return nil, errors.Join(err, d.cleanUp())
	}
	return d, nil
}

func (d *demo) install(ctx context.Context, root string) error {
	if err := d.cluster.Install(ctx, root); err != nil {
		return err
	}
	printGuarantee("CRDs, RBAC and policies are in effect")
	for _, name := range []string{"1", "2"} {
		r, err := faults.NewReplica(ctx, d.cluster, faults.ReplicaOptions{Name: name, Once: true})
		if err != nil {
			return err
		}
		if err := r.Start(ctx); err != nil {
			return err
		}
		d.replicas = append(d.replicas, r)
	}
	if _, err := faults.AwaitLeader(ctx, d.replicas); err != nil {
		return err
	}
	if err := d.cluster.AwaitGate(ctx); err != nil {
		return err
	}
	printGuarantee("two controller replicas are running as %s", v1alpha1.ControllerUser)
	var err error
	d.podObserver, err = watchPods(ctx, d.cluster.Config())
	return err
}

// cleanUp stops everything and removes all files.
func (d *demo) cleanUp() error {
	var err error
	for _, r := range d.replicas {
		err = errors.Join(err, r.Stop())
	}
	return errors.Join(err, d.cluster.Stop())
}

// kubectl prints a command, runs it, and prints its output.
func (d *demo) kubectl(ctx context.Context, args ...string) error {
	fmt.Printf(" %s\n", bold("$ kubectl "+strings.Join(quoted(args), " ")))
	out, err := d.cluster.Kubectl(ctx, args...)
	if err == nil && len(out) > 0 {
		fmt.Println(indent(string(out)))
	}
	return err
}

func quoted(args []string) []string {
	shown := make([]string, len(args))
	for i, a := range args {
		if shown[i] = a; strings.ContainsAny(a, " {}'*") {
			shown[i] = "'" + a + "'"
		}
	}
	return shown
}

// apply applies a manifest, and prints only the result.
func (d *demo) apply(ctx context.Context, manifest string) error {
	file := filepath.Join(d.cluster.Dir(), "manifest.yaml")
	if err := os.WriteFile(file, []byte(manifest), 0o600); err != nil {
		return err
	}
	out, err := d.cluster.Kubectl(ctx, "apply", "-f", file)
	if err != nil {
		return err
	}
	fmt.Println(indent(string(out)))
	return nil
}

// indented indents the text of each write.
type indented struct{ io.Writer }

func (w indented) Write(p []byte) (int, error) {
	if _, err := fmt.Fprintln(w.Writer, indent(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
