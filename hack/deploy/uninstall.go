package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	gatedLabel     = "distlock.dev/gated"
	lockAnnotation = "distlock.dev/lock"
	// copyPrefix starts the annotations that carry a CronJob's request in its pod template.
	copyPrefix = "cronjob.distlock.dev/"
	// pausePrefix starts the name of a pause's claim.
	pausePrefix = "distlock-pause-"
)

// uninstall follows docs/getting-started/uninstall.md. It can be repeated.
func uninstall(ctx context.Context, c *cluster, o options) error {
	if err := checkOwnership(ctx, c); err != nil {
		return err
	}
	if err := errors.Join(checkNoStartDependsOnDistLock(ctx, c), checkNoJobIsWaiting(ctx, c, o)); err != nil {
		return err
	}
	printHeldLocks(ctx, c)
	if err := confirm(ctx, c, o.confirm, "Uninstall DistLock and delete all locks?", os.Stdin); err != nil {
		return err
	}
	if err := c.checkServer(ctx); err != nil {
		return err
	}
	for _, part := range slices.Concat([]string{"config/manager", "config/priority-level"}, c.gate.policies, []string{"config/crd", "config/rbac"}) {
		if err := remove(ctx, c, part, o.timeout); err != nil {
			return err
		}
	}
	if err := prune(ctx, c, c.gate.kinds, ""); err != nil {
		return err
	}
	if err := awaitGone(ctx, c, o.timeout, c.gate.kinds, "--selector="+ownLabel); err != nil {
		return err
	}
	if err := restoreWorkloads(ctx, c, o); err != nil {
		return err
	}
	fmt.Println("DistLock is uninstalled.")
	return nil
}

// remove deletes the objects of a kustomization, and returns when they are gone.
func remove(ctx context.Context, c *cluster, kustomization string, timeout time.Duration) error {
	fmt.Printf("Deleting %s.\n", kustomization)
	if _, err := c.kubectl(ctx, deletion("--kustomize="+kustomization, "--wait=false")...); err != nil {
		return err
	}
	return awaitGone(ctx, c, timeout, "--kustomize="+kustomization)
}

// awaitGone waits until kubectl get finds none of the selected objects. A successful kubectl delete does not prove that.
func awaitGone(ctx context.Context, c *cluster, timeout time.Duration, selection ...string) error {
	return retry(ctx, timeout, func() error {
		left, err := c.kubectl(ctx, append([]string{"get", "--ignore-not-found", "--output=name"}, selection...)...)
		if err != nil || left == "" {
			return err
		}
		return fmt.Errorf("DistLock is not uninstalled, because these objects still exist after %s:\n  %s\n"+
			"Check their finalizers, and whether another tool creates them again. Then run make undeploy again, or raise TIMEOUT",
			timeout, strings.Join(strings.Fields(left), "\n  "))
	})
}

// checkNoJobIsWaiting fails if Jobs are waiting and RESUME is not set. Only their owners know whether they may run without their locks.
func checkNoJobIsWaiting(ctx context.Context, c *cluster, o options) error {
	jobs, err := list[workload](ctx, c, "jobs", "--all-namespaces", "--selector="+gatedLabel)
	if waiting := waitingJobs(jobs); waiting != nil && !o.resume {
		return waitingError("nothing was changed, because", waiting)
	}
	return err
}

// printHeldLocks lists the locks whose holds or pauses an uninstall would end.
func printHeldLocks(ctx context.Context, c *cluster) {
	type lock struct {
		Metadata metadata
		Status   struct{ Holders []holder }
	}
	locks, _ := list[lock](ctx, c, "distlocks.distlock.dev", "--all-namespaces") // a repeated uninstall finds no CRD
	for _, l := range locks {
		switch {
		case slices.ContainsFunc(l.Status.Holders, holder.isPause):
			fmt.Printf("DistLock %s/%s is paused. The pause will end, so suspend the lock's CronJobs first.\n", l.Metadata.Namespace, l.Metadata.Name)
		case len(l.Status.Holders) > 0:
			fmt.Printf("DistLock %s/%s is held. Its holders will lose it.\n", l.Metadata.Namespace, l.Metadata.Name)
		}
	}
}

// holder is the part of a lock's hold that an uninstall reads.
type holder struct {
	Ref struct{ Kind, Name string }
}

func (h holder) isPause() bool {
	return h.Ref.Kind == "LockClaim" && strings.HasPrefix(h.Ref.Name, pausePrefix)
}

func waitingError(state string, jobs []string) error {
	return fmt.Errorf("%s these Jobs are still suspended:\n  %s\n"+
		"Delete those that should not run. Then run `make undeploy RESUME=true`, which starts the rest concurrently", state, strings.Join(jobs, "\n  "))
}

// restoreWorkloads removes what DistLock has added to Jobs and CronJobs. It repeats until nothing is left, because a
// deleted policy stays in effect for a moment, and Kubernetes refills an empty set of labels from the pod template.
func restoreWorkloads(ctx context.Context, c *cluster, o options) error {
	var waiting []string
	err := retry(ctx, o.timeout, func() error {
		all, err := list[workload](ctx, c, "cronjobs,jobs", "--all-namespaces")
		if err != nil {
			return err
		}
		if !o.resume {
			waiting = waitingJobs(all)
		}
		all = slices.DeleteFunc(all, func(w workload) bool { return w.patch() == nil })
		if waiting != nil || len(all) == 0 {
			return nil
		}
		err = fmt.Errorf("%d Jobs or CronJobs still have DistLock's metadata after %s: run make undeploy again", len(all), o.timeout)
		for _, w := range all {
			err = errors.Join(err, w.restore(ctx, c))
		}
		return err
	})
	if waiting != nil { // they were created during the uninstall
		return waitingError("DistLock is removed, but", waiting)
	}
	return err
}

// waitingJobs returns the waiting Jobs as NAMESPACE/NAME.
func waitingJobs(all []workload) (names []string) {
	for _, w := range all {
		if w.isWaiting() {
			names = append(names, w.Metadata.Namespace+"/"+w.Metadata.Name)
		}
	}
	return names
}

// workload is the part of a Job or CronJob that an uninstall reads.
type workload struct {
	Kind     string
	Metadata metadata
	Spec     struct {
		jobSpec
		JobTemplate struct{ Spec jobSpec }
	}
	Status struct{ Conditions []condition }
}

type jobSpec struct {
	Suspend  bool
	Template struct{ Metadata metadata }
}

type condition struct{ Type, Status string }

// isWaiting reports whether this is an unfinished Job that the gate has suspended.
func (w workload) isWaiting() bool {
	_, gated := w.Metadata.Labels[gatedLabel]
	isHeldBack := strings.HasPrefix(w.Metadata.Annotations["distlock.dev/rejected"], "held back by ") // it stays suspended
	return w.Kind == "Job" && gated && w.Spec.Suspend && !isHeldBack &&
		!slices.Contains(w.Status.Conditions, condition{"Complete", "True"}) && !slices.Contains(w.Status.Conditions, condition{"Failed", "True"})
}

// object is a JSON object.
type object = map[string]any

// patch returns the merge patch for the next step of the cleanup, or nil if none is left. A waiting Job is resumed before
// it loses the label by which it is found.
func (w workload) patch() object {
	if w.Kind == "CronJob" {
		copies := object{}
		for key := range w.Spec.JobTemplate.Spec.Template.Metadata.Annotations {
			if strings.HasPrefix(key, copyPrefix) {
				copies[key] = nil
			}
		}
		if len(copies) == 0 {
			return nil
		}
		return object{"spec": object{"jobTemplate": object{"spec": object{"template": object{"metadata": object{"annotations": copies}}}}}}
	}
	_, gated := w.Metadata.Labels[gatedLabel]
	switch {
	case w.isWaiting():
		return object{"spec": object{"suspend": false}}
	case w.Metadata.Annotations[lockAnnotation] != "" && w.Spec.Template.Metadata.Annotations[copyPrefix+"lock"] != "":
		return object{"metadata": object{"annotations": object{lockAnnotation: nil}}}
	case gated:
		return object{"metadata": object{"labels": object{gatedLabel: nil}}}
	default:
		return nil
	}
}

func (w workload) restore(ctx context.Context, c *cluster) error {
	patch, err := json.Marshal(w.patch())
	if err != nil {
		return err
	}
	_, err = c.kubectl(ctx, "patch", w.Kind, w.Metadata.Name, "--namespace="+w.Metadata.Namespace, "--type=merge", "--patch="+string(patch))
	if err == nil && w.isWaiting() {
		fmt.Printf("Started Job %s/%s without its lock.\n", w.Metadata.Namespace, w.Metadata.Name)
	}
	return err
}
