package policy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const heldBy = "status.holders: held by "

func TestGuardLocks_HeldLock(t *testing.T) {
	namespace := newNamespace(t)
	lock := heldLock(t, namespace, "job/nightly/1")
	expect(t, author.Delete(t.Context(), lock), heldBy+"job/nightly/1; before deleting the lock")
	expect(t, author.Delete(t.Context(), lock, client.GracePeriodSeconds(0), client.PropagationPolicy(metav1.DeletePropagationBackground)), heldBy)
	expect(t, author.Delete(t.Context(), lock, client.PropagationPolicy(metav1.DeletePropagationForeground)), heldBy)
	expect(t, author.DeleteAllOf(t.Context(), &v1alpha1.DistLock{}, client.InNamespace(namespace)), heldBy)
	if err := controller.Delete(t.Context(), lock); !apierrors.IsForbidden(err) { // distlock-guard-keys rejects it, too
		t.Errorf("the controller deletes it: %v", err)
	}

	lock.Status.Holders = nil
	fixture.Must(t, admin.Status().Update(t.Context(), lock))
	expect(t, author.Delete(t.Context(), lock), "")
}

// A forced replacement deletes and recreates the lock, so it is rejected while the lock is held.
func TestGuardLocks_ForceReplace(t *testing.T) {
	lock := heldLock(t, newNamespace(t), "job/nightly/1")
	manifest := filepath.Join(t.TempDir(), "lock.yaml")
	fixture.Must(t, os.WriteFile(manifest, []byte("---\n{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: "+lock.Name+"}}"), 0o600))
	_, err := controlPlane.Kubectl(t.Context(), "replace", "--force", "--namespace", lock.Namespace, "-f", manifest)
	expect(t, err, heldBy+"job/nightly/1")
	expectIdempotentApply := newLock(lock.Namespace, lock.Name)
	if err := admin.Get(t.Context(), client.ObjectKeyFromObject(lock), expectIdempotentApply); err != nil || expectIdempotentApply.UID != lock.UID || len(expectIdempotentApply.Status.Holders) != 1 {
		t.Errorf("the lock is %+v, %v", expectIdempotentApply, err)
	}
}

// The rejection names one holder and counts the others.
func TestGuardLocks_MessageNamesOneHolder(t *testing.T) {
	lock := heldLock(t, newNamespace(t), "job/a/1", "job/b/2", "job/c/3")
	expect(t, author.Delete(t.Context(), lock), heldBy+"job/a/1 and 2 more;")
}

// A lock without holders can be deleted.
func TestGuardLocks_FreeLock(t *testing.T) {
	namespace := newNamespace(t)
	for _, name := range []string{"a", "b"} {
		fixture.Must(t, author.Create(t.Context(), newLock(namespace, name)))
	}
	expect(t, author.Delete(t.Context(), newLock(namespace, "a")), "")
	expect(t, author.DeleteAllOf(t.Context(), &v1alpha1.DistLock{}, client.InNamespace(namespace)), "")
}

// A hook cannot be deleted if that would discard run-once records. The command in the message allows it.
func TestGuardLocks_Hook(t *testing.T) {
	const helm, argo = "helm.sh/hook", "argocd.argoproj.io/hook"
	records := []string{"schema-42"}
	for name, c := range map[string]struct {
		annotation string
		spec       v1alpha1.DistLockSpec
		done       []string
		rejected   bool
	}{
		"Helm":                  {annotation: helm, spec: v1alpha1.DistLockSpec{Remember: 10}, done: records, rejected: true},
		"Argo CD":               {annotation: argo, spec: v1alpha1.DistLockSpec{Remember: 10}, done: records, rejected: true},
		"keys with records":     {annotation: helm, spec: v1alpha1.DistLockSpec{Remember: 10, PerKey: true}, rejected: true},
		"keys without records":  {annotation: helm, spec: v1alpha1.DistLockSpec{PerKey: true}},
		"no records":            {annotation: helm, spec: v1alpha1.DistLockSpec{Remember: 10}},
		"a hub has the records": {annotation: helm, spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}}, done: records},
		"no hook":               {annotation: "meta.helm.sh/release-name", spec: v1alpha1.DistLockSpec{Remember: 10}, done: records},
	} {
		t.Run(name, func(t *testing.T) {
			lock := annotatedLock(t, newNamespace(t), c.annotation, c.spec, c.done)
			err := author.Delete(t.Context(), lock)
			if !c.rejected {
				expect(t, err, "")
				return
			}
			expect(t, err, "metadata.annotations["+c.annotation+"]: this lock is a hook")
			_, command, _ := strings.Cut(fmt.Sprint(err), "remove the hook annotation: kubectl ")
			_, err = controlPlane.Kubectl(t.Context(), strings.Fields(command)...)
			fixture.Must(t, err)
			expect(t, author.Delete(t.Context(), lock), "")
		})
	}
}

// annotatedLock returns a lock with an annotation and run-once records.
func annotatedLock(t *testing.T, namespace, annotation string, spec v1alpha1.DistLockSpec, done []string) *v1alpha1.DistLock {
	t.Helper()
	lock := newLock(namespace, "database")
	lock.Annotations = map[string]string{annotation: "x"}
	lock.Spec = spec
	fixture.Must(t, admin.Create(t.Context(), lock))
	lock.Status.Done = done
	fixture.Must(t, admin.Status().Update(t.Context(), lock))
	return lock
}

// Deleting a namespace also deletes a held lock, a hook with records, and a gated Job with its pod.
func TestGuardLocks_NamespaceDeletion(t *testing.T) {
	namespace := newNamespace(t)
	annotatedLock(t, namespace, "helm.sh/hook", v1alpha1.DistLockSpec{Remember: 10}, []string{"schema-42"})
	heldLock(t, namespace, "job/nightly/1")
	runningJob(t, namespace, spec(func(s *batchv1.JobSpec) {
		s.Template.Spec.TerminationGracePeriodSeconds = ptr.To(int64(1)) // the namespace controller waits for this time
	}))
	waitingJob(t, namespace)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	fixture.Must(t, author.Delete(t.Context(), ns))
	err := fixture.Retry(t.Context(), func(ctx context.Context) error {
		err := admin.Get(ctx, client.ObjectKeyFromObject(ns), ns)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		}
		return fmt.Errorf("still there: %+v", ns.Status)
	})
	if err != nil {
		t.Error(err)
	}
}

func newLock(namespace, name string) *v1alpha1.DistLock {
	lock := &v1alpha1.DistLock{}
	lock.Namespace, lock.Name = namespace, name
	return lock
}

// heldLock returns a lock that these owners hold together.
func heldLock(t *testing.T, namespace string, owners ...string) *v1alpha1.DistLock {
	t.Helper()
	lock := newLock(namespace, "held")
	err := admin.Create(t.Context(), lock)
	now := metav1.NowMicro()
	lock.Status.FencingToken = 1
	for _, o := range owners {
		lock.Status.Holders = append(lock.Status.Holders, v1alpha1.Hold{
			Owner: o, Mode: v1alpha1.Shared, Permits: 1, FencingToken: 1, AcquireTime: now, RenewTime: now,
		})
	}
	fixture.Must(t, errors.Join(err, admin.Status().Update(t.Context(), lock)))
	return lock
}
