package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

// fleetDemo runs the same CronJob in two clusters that share a lock in a third.
type fleetDemo struct{ *fleet.Fleet }

// runFleetDemo shows that each tick runs once, even during a hub partition and after a cluster has failed.
func runFleetDemo(ctx context.Context) (err error) {
	heading("Three Kubernetes control planes on this machine: a hub, and the clusters east and west")
	ctrl.SetLogger(logr.Discard())
	all, err := fleet.Start(ctx, fleet.Options{Members: []string{"east", "west"}, Log: indented{os.Stdout}})
	if err != nil {
		return err
	}
	d := fleetDemo{all}
	defer func() { err = errors.Join(err, d.Stop()) }()
	if err := d.schedule(ctx); err != nil {
		return err
	}
	heading("The first tick")
	first := nextTick()
	if err := d.awaitSingleRun(ctx, first); err != nil {
		return err
	}
	heading("The hub is unreachable during the second tick")
	for _, m := range d.Members {
		m.Link.Cut(true)
	}
	second := first.Add(time.Minute)
	pause(ctx, time.Until(second.Add(10*time.Second)))
	if runs, err := d.runsAt(ctx, second); err != nil || len(runs) > 0 {
		return errors.Join(err, fmt.Errorf("a Job has started without the hub: %v", runs))
	}
	printGuarantee("no Job has started")
	for _, m := range d.Members {
		m.Link.Cut(false)
	}
	recordEvent("the hub is back")
	if err := d.awaitSingleRun(ctx, second); err != nil {
		return err
	}
	heading("The cluster east dies")
	if err := d.Members[0].Stop(); err != nil {
		return err
	}
	d.Members = d.Members[1:]
	recordEvent("its control plane, its controller and its node are gone")
	return d.awaitSingleRun(ctx, second.Add(time.Minute))
}

const tickManifest = `apiVersion: batch/v1
kind: CronJob
metadata:
  name: invoices
  namespace: demo
  annotations: {distlock.dev/lock: ledger, distlock.dev/once: invoices}
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - {name: main, image: busybox, command: [sleep, "2"]}
`

// schedule creates the lock and the CronJobs in time for the next minute.
func (d fleetDemo) schedule(ctx context.Context) error {
	heading("One lock, and the same CronJob in two clusters")
	if left := time.Until(nextTick()); left < 10*time.Second {
		pause(ctx, left+time.Second)
	}
	if err := d.apply(ctx, d.Hub, strings.Replace(lockManifest, "metadata:", "spec: {allowedNamespaces: [east, west], remember: 100}\nmetadata:", 1)); err != nil {
		return err
	}
	for _, m := range d.Members {
		if err := d.apply(ctx, m, strings.Replace(lockManifest, "metadata:", "spec: {hub: {name: "+fleet.HubName+"}}\nmetadata:", 1)+"---\n"+tickManifest); err != nil {
			return err
		}
	}
	printNote("They start in the same second. The annotation distlock.dev/once: invoices means once for each tick.")
	return nil
}

func (d fleetDemo) apply(ctx context.Context, c *fleet.Cluster, manifest string) error {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	if err := client.IgnoreAlreadyExists(c.Client.Create(ctx, ns)); err != nil {
		return err
	}
	file := c.Dir() + "/manifest.yaml"
	if err := os.WriteFile(file, []byte(manifest), 0o600); err != nil {
		return err
	}
	out, err := c.Kubectl(ctx, "apply", "-f", file)
	if err == nil {
		fmt.Println(indent(c.Name + ": " + strings.ReplaceAll(string(out), "\n", " ")))
	}
	return err
}

func nextTick() time.Time { return time.Now().Truncate(time.Minute).Add(time.Minute) }

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// awaitSingleRun waits until one cluster has run a tick and the others have skipped it.
func (d fleetDemo) awaitSingleRun(ctx context.Context, tick time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, tick.Add(50*time.Second))
	defer cancel()
	pause(ctx, time.Until(tick.Add(3*time.Second)))
	for ; ; pause(ctx, 200*time.Millisecond) {
		runs, err := d.runsAt(ctx, tick)
		switch {
		case err != nil:
			return err
		case len(runs) > 1:
			return fmt.Errorf("the tick at %s ran more than once: %v", tick.Format(time.TimeOnly), runs)
		case len(runs) == 1 && d.isIdle(ctx):
			printGuarantee("the tick at %s had one run, in cluster %s", tick.Format(time.TimeOnly), runs[0])
			return nil
		}
	}
}

// runsAt returns the clusters in which a Job of a tick has had a pod.
func (d fleetDemo) runsAt(ctx context.Context, tick time.Time) (runs []string, err error) {
	for _, m := range d.Members {
		var jobs batchv1.JobList
		if err := m.Client.List(ctx, &jobs, client.InNamespace(namespace)); err != nil {
			return nil, err
		}
		for _, j := range jobs.Items {
			at, err := time.Parse(time.RFC3339, j.Annotations[batchv1.CronJobScheduledTimestampAnnotation])
			if err == nil && at.Equal(tick) && j.Status.Active+j.Status.Succeeded+j.Status.Failed > 0 {
				runs = append(runs, m.Name)
			}
		}
	}
	return runs, nil
}

// isIdle reports whether the lock has no holders or waiters.
func (d fleetDemo) isIdle(ctx context.Context) bool {
	for _, c := range append([]*fleet.Cluster{d.Hub}, d.Members...) {
		l := &v1alpha1.DistLock{}
		if err := c.Client.Get(ctx, client.ObjectKey{Namespace: namespace, Name: lockName}, l); err != nil || len(l.Status.Holders)+len(l.Status.Queue) > 0 {
			return false
		}
	}
	return true
}
