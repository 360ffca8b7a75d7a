package integration_test

import (
	"net/http"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// forEachListKind runs a test with both ways in which a new replica fills its caches. The test starts that replica
// with restart.
func forEachListKind(t *testing.T, test func(t *testing.T, restart func(ns string))) {
	t.Helper()
	for name, intercept := range map[string]func(*http.Request) *http.Response{"streaming list": nil, "plain list": rejectStreamingList} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, func(ns string) {
				i := newController(t, ns)
				i.intercept = intercept
				i.start(t)
				awaitResponse(t, ns)
			})
		})
	}
}

// rejectStreamingList responds like an API server without the feature WatchList, such as that of Kubernetes 1.33.
func rejectStreamingList(req *http.Request) *http.Response {
	if req.URL.Query().Get("sendInitialEvents") != "true" {
		return nil
	}
	return &http.Response{StatusCode: http.StatusUnprocessableEntity, Body: http.NoBody, Request: req}
}

// A pod blocks its lock although its Job lost the hold and was deleted while no replica was running.
func TestRestart_ListedPodOfForgottenJobBlocks(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	forEachListKind(t, func(t *testing.T, restart func(string)) {
		ns := uncheckedNamespace(t)
		first := startController(t, ns)
		l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
		forgotten, _, next := twoJobs(t, ns)
		first.kill()
		fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"status":{"holders":null}}`))))
		deleteJob(t, forgotten, metav1.DeletePropagationOrphan)
		fixture.Until(t, "the Job is gone", func() bool {
			return apierrors.IsNotFound(admin.Get(t.Context(), client.ObjectKeyFromObject(forgotten), &batchv1.Job{}))
		})

		restart(ns)
		l = untilLock(t, ns, l.Name, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) > 0 })
		if heldBy(next)(l) {
			t.Fatal("the next Job acquired the lock while the pod was running")
		}
	})
}

// A deleted Job that has released its lock is not granted it again, although a finalizer keeps the Job.
func TestRestart_DeletedJobWithFinalizerIsIgnored(t *testing.T) {
	t.Parallel()
	forEachListKind(t, func(t *testing.T, restart func(string)) {
		ns := namespace(t)
		first := startController(t, ns)
		lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
		kept := jobOn(t, ns, "kept", "nightly", func(j *batchv1.Job) { j.Finalizers = []string{"example.com/keep"} })
		pod := podOf(t, kept)
		untilJob(t, ns, kept.Name, "active", func(j *batchv1.Job) bool { return j.Status.Active == 1 })
		deleteJob(t, kept, metav1.DeletePropagationForeground)
		setPhase(t, pod, corev1.PodFailed)
		untilFree(t, ns, "nightly")
		first.kill()

		next := jobOn(t, ns, "next", "nightly")
		restart(ns)
		l := untilLock(t, ns, "nightly", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) > 0 })
		if !heldBy(next)(l) {
			t.Errorf("the lock was granted to %s", l.Status.Holders[0].Owner)
		}
	})
}
