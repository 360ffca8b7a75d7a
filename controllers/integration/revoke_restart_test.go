package integration_test

import (
	"net/http"
	"strconv"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The changes that are allowed on a suspended Job depend on the Kubernetes version.

// Before 1.36, the pod template of a Job that has run is immutable. These feature gates restore that behavior.
func TestRevoke_JobRestartsDespiteImmutableTemplate_Slow(t *testing.T) {
	suite.NeedControlPlane(t)
	api, err := kubernetes.NewForConfig(controlPlane.Config())
	fixture.Must(t, err)
	version, err := api.Discovery().ServerVersion()
	fixture.Must(t, err)
	if minor, err := strconv.Atoi(version.Minor); err != nil || minor < 35 {
		t.Skipf("Kubernetes 1.%s lacks these feature gates, and all tests cover its behavior", version.Minor)
	}
	useControlPlane(t, func(o *cluster.Options) {
		o.APIServerArgs = []string{"--feature-gates=MutableSchedulingDirectivesForSuspendedJobs=false,MutablePodResourcesForSuspendedJobs=false"}
		o.ControllerManagerArgs = o.APIServerArgs
	})
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	pod := running(t, a)
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	setPhase(t, pod, corev1.PodFailed)
	setPhase(t, running(t, b), corev1.PodSucceeded)
	setPhase(t, running(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
	awaitEvent(t, jobOn(t, ns, "last", "missing"), "LockNotFound")
	expectEventCounts(t, a, map[string]int{"LockGranted": 2, "LockRevoked": 1, "WaitingForLock": 1})
}

// useControlPlane starts a dedicated control plane for a test. Don't use it in parallel tests.
func useControlPlane(t *testing.T, change func(*cluster.Options)) {
	t.Helper()
	before, beforeAdmin, beforeKubeconfig, beforeConfig := controlPlane, admin, kubeconfig, controllerConfig
	own, err := env.Start(t.Context(), env.Pods, change)
	fixture.Must(t, err)
	t.Cleanup(func() {
		controlPlane, admin, kubeconfig, controllerConfig = before, beforeAdmin, beforeKubeconfig, beforeConfig
		fixture.Must(t, own.Stop())
	})
	fixture.Must(t, setUp(t.Context(), own))
}

// The test imitates Kubernetes 1.36.0 and 1.36.1, which reject pod template changes until the suspension is
// acknowledged.
func TestJobStart_RetriedUntilTemplateIsMutable(t *testing.T) {
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	unfreeze := pauseJobController(t)
	c.mu.Lock()
	c.intercept = func(req *http.Request) *http.Response {
		if !writes(http.MethodPatch, "/jobs/a")(req) {
			return nil
		}
		stored := &batchv1.Job{}
		if err := admin.Get(req.Context(), client.ObjectKey{Namespace: ns, Name: "a"}, stored); err != nil {
			return errorResponse(req, apierrors.NewInternalError(err))
		}
		if isStopped(stored) {
			return nil
		}
		return errorResponse(req, apierrors.NewInvalid(schema.GroupKind{Group: "batch", Kind: "Job"}, "a", field.ErrorList{
			field.Invalid(field.NewPath("spec", "template"), "…", "field is immutable"),
		}))
	}
	c.mu.Unlock()
	a := jobOn(t, ns, "a", "nightly")
	awaitEvent(t, a, "LockGranted") // this follows the rejection
	unfreeze()
	setPhase(t, running(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
	expectEventCounts(t, a, map[string]int{"LockGranted": 1})
	if n, _ := c.metricValue(t, "distlock_refused_job_updates_total", nil); n != 0 {
		t.Errorf("%v rejections by others are counted", n)
	}
}
