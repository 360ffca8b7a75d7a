package integration_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func internalError(req *http.Request) *http.Response {
	return errorResponse(req, apierrors.NewInternalError(errors.New("injected")))
}

// errorResponse returns an API server error response.
func errorResponse(req *http.Request, err *apierrors.StatusError) *http.Response {
	status := err.Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	return objectResponse(req, int(status.Code), status)
}

// objectResponse returns an API server response that contains an object.
func objectResponse(req *http.Request, code int, o any) *http.Response {
	body, _ := json.Marshal(o)
	return &http.Response{
		Status: http.StatusText(code), StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Request: req, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)),
	}
}

// The Job controller deletes the pods of a suspended Job, and doesn't count them, even if
// they succeed.
func TestRevoke_PodSucceedsDuringTermination(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, untilStarted(t, ns, "a"))
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	revoke(t, ns, "nightly", ownerOf(a))
	fixture.Await(t, admin, pod, "being deleted", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	setPhase(t, pod, corev1.PodSucceeded)
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
	fixture.Must(t, admin.Delete(t.Context(), pod, client.GracePeriodSeconds(0)))
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilLock(t, ns, "nightly", "held by a again", heldBy(a))
	setPhase(t, podOf(t, untilStarted(t, ns, "a")), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
}

// The Job's pod has failed, and its replacement is in flight. The invariant checker is off, because an unrelated pod
// names the lock without a hold.
func TestJobRelease_ForeignPodWithJobLabel(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
	owner := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "owner"}}
	fixture.Must(t, admin.Create(t.Context(), owner))
	foreign := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: ns, Name: "foreign",
			Labels:          map[string]string{v1alpha1.GatedLabel: "true", batchv1.ControllerUidLabel: string(a.UID)},
			Annotations:     map[string]string{v1alpha1.LockAnnotation: "nightly", "helm.sh/hook": "test"}, // admission rejects other plain pods
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: owner.Name, UID: owner.UID, Controller: new(true)}},
		},
		Spec: pod.Spec,
	}
	foreign.Spec.NodeName = node
	fixture.Must(t, admin.Create(t.Context(), foreign))
	setPhase(t, foreign, corev1.PodSucceeded)
	reached, unblock := blockPodCreation(t, ns, "a")
	defer unblock()
	setPhase(t, pod, corev1.PodFailed)
	await(t, reached, "the pod in the failed one's place")
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Errorf("the hold ended while a pod was in flight: %+v", l.Status)
	}
	unblock()
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilClaim(t, next, v1alpha1.ReasonGranted)
}
