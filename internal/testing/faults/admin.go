package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Admin performs random administrative actions. It is safe for concurrent use.
type Admin struct {
	Client    client.Client
	Namespace string
	Rand      *Rand

	mu   sync.Mutex
	done map[string]int
}

// ErrNothing means that the action found no object to act on.
var ErrNothing = errors.New("nothing there")

// RandomAction performs a random action, if it has an object to act on.
func (a *Admin) RandomAction(ctx context.Context) error {
	do := []func(context.Context) error{a.DeleteJob, a.DeletePod, a.Revoke, a.Revoke}[a.Rand.IntN(4)]
	if err := do(ctx); !errors.Is(err, ErrNothing) {
		return err
	}
	return nil
}

// Revoke revokes a random hold, preferring those of Jobs.
func (a *Admin) Revoke(ctx context.Context) error { return a.count("revocations", a.revoke(ctx)) }

// DeleteJob deletes a Job that waits or runs. Its pods are then deleted, too.
func (a *Admin) DeleteJob(ctx context.Context) error {
	return a.count("Jobs deleted", a.deleteJob(ctx))
}

// DeletePod deletes a pod that runs.
func (a *Admin) DeletePod(ctx context.Context) error {
	return a.count("pods deleted", a.deletePod(ctx))
}

func (a *Admin) count(what string, err error) error {
	switch {
	case apierrors.IsNotFound(err), apierrors.IsConflict(err):
		return ErrNothing
	case err != nil:
		return fmt.Errorf("%s: %w", what, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.done == nil {
		a.done = map[string]int{}
	}
	a.done[what]++
	return nil
}

func (a *Admin) revoke(ctx context.Context) error {
	var locks v1alpha1.DistLockList
	if err := a.Client.List(ctx, &locks, client.InNamespace(a.Namespace)); err != nil {
		return err
	}
	type held struct {
		lock *v1alpha1.DistLock
		hold *v1alpha1.Hold
	}
	var all, byJobs []held
	for i := range locks.Items {
		l := &locks.Items[i]
		for k := range l.Status.Holders {
			h := held{l, &l.Status.Holders[k]}
			if h.hold.RevokeTime != nil {
				continue
			}
			all = append(all, h)
			if h.hold.Ref != nil && h.hold.Ref.Kind == "Job" {
				byJobs = append(byJobs, h)
			}
		}
	}
	if len(byJobs) > 0 && a.Rand.OneIn(2) {
		all = byJobs
	}
	if len(all) == 0 {
		return ErrNothing
	}
	one, now := all[a.Rand.IntN(len(all))], metav1.NowMicro()
	one.hold.RevokeTime = &now
	return a.Client.Status().Update(ctx, one.lock)
}

func (a *Admin) deleteJob(ctx context.Context) error {
	var jobs batchv1.JobList
	if err := a.Client.List(ctx, &jobs, client.InNamespace(a.Namespace)); err != nil {
		return err
	}
	running := a.Rand.OneIn(2)
	jobs.Items = slices.DeleteFunc(jobs.Items, func(j batchv1.Job) bool {
		unwanted := running && ptr.Deref(j.Spec.Suspend, false)
		return fixture.Finished(&j) || unwanted
	})
	if len(jobs.Items) == 0 {
		return ErrNothing
	}
	how := []metav1.DeletionPropagation{metav1.DeletePropagationBackground, metav1.DeletePropagationForeground}
	one := &jobs.Items[a.Rand.IntN(len(jobs.Items))]
	return a.Client.Delete(ctx, one, client.PropagationPolicy(how[a.Rand.IntN(2)]), client.Preconditions{ResourceVersion: &one.ResourceVersion}) // it may have ended
}

func (a *Admin) deletePod(ctx context.Context) error {
	var pods corev1.PodList
	if err := a.Client.List(ctx, &pods, client.InNamespace(a.Namespace)); err != nil {
		return err
	}
	running := slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool { return p.Status.Phase != corev1.PodRunning })
	if len(running) == 0 {
		return ErrNothing
	}
	return a.Client.Delete(ctx, &running[a.Rand.IntN(len(running))])
}

// String lists the performed actions and their counts.
func (a *Admin) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var parts []string
	for _, what := range slices.Sorted(maps.Keys(a.done)) {
		parts = append(parts, fmt.Sprintf("%d %s", a.done[what], what))
	}
	return strings.Join(parts, ", ")
}
