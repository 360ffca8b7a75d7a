package integration_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/cert"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The Job controller completes in-flight pod creations after a Job is suspended or deleted. A webhook delays them
// here, so that no list shows them. The invariant checker fails the test if one overlaps the next Job's pod.
func TestJobRelease_PodCreationInFlight_Slow(t *testing.T) {
	t.Parallel()
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newServedLock(t, "nightly")
			reached, unblock := blockPodCreation(t, ns, "a")
			a := jobOn(t, ns, "a", "nightly")
			b := jobOn(t, ns, "b", "nightly")
			await(t, reached, "a pod of a")
			stop(t, a)
			triggerReconciles(t, ns)
			if l := untilQueued(t, ns, "nightly", 4); !heldBy(a)(l) {
				t.Errorf("the lock was handed over while a pod was in flight: %+v", l.Status)
			}
			await(t, time.After(podCreationDelay), "the end of the short wait")
			unblock()
			untilStarted(t, ns, b.Name)
		})
	}
}

// podCreationDelay is how long the Job controller's rate limiter might delay a pod. It exceeds ShortPodCreationGrace.
const podCreationDelay = 7 * time.Second

// A stopped Job keeps the lock while its second pod is being created. A work queue Job has no spec.completions, and
// gets that pod when its spec.parallelism grows.
func TestJobRelease_SecondPodInFlight_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ workQueue, deleted bool }{
		"revoked": {}, "deleted": {deleted: true}, "work queue deleted": {workQueue: true, deleted: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newServedLock(t, "nightly")
			a, pod, b := twoJobs(t, ns, func(j *batchv1.Job) {
				if j.Spec.Parallelism = new(int32(1)); !c.workQueue {
					j.Spec.Completions = new(int32(2))
				}
			})
			reached, unblock := blockPodCreation(t, ns, "a")
			if c.workQueue {
				fixture.Must(t, admin.Patch(t.Context(), a, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"parallelism":2}}`))))
			} else {
				setPhase(t, pod, corev1.PodSucceeded)
			}
			await(t, reached, "the second pod of a")
			if c.deleted {
				stops["deleted"](t, a)
				if c.workQueue {
					setPhase(t, pod, corev1.PodFailed)
				}
				await(t, time.After(podCreationDelay), "the end of the short wait")
			} else {
				stops["revoked"](t, a)
				untilJob(t, ns, "a", "suspended", fixture.Suspended)
			}
			if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
				t.Errorf("the lock was passed on while a pod was in flight: %+v", l.Status)
			}
			unblock()
			untilStarted(t, ns, b.Name)
		})
	}
}

// triggerReconciles triggers several reconciles of the lock.
func triggerReconciles(t *testing.T, ns string) {
	t.Helper()
	for _, name := range []string{"x", "y", "z"} {
		untilClaim(t, claimOn(t, ns, name, "nightly", nil), v1alpha1.ReasonWaiting)
	}
}

var stops = map[string]func(*testing.T, *batchv1.Job){
	"revoked": func(t *testing.T, j *batchv1.Job) { revoke(t, j.Namespace, "nightly", ownerOf(j)) },
	"deleted": func(t *testing.T, j *batchv1.Job) {
		fixture.Must(t, admin.Delete(t.Context(), j, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	},
}

// A highly parallel Job that is stopped just after its resume does not overlap the next holder.
func TestJobRelease_ParallelJobStoppedAfterResume_Slow(t *testing.T) {
	t.Parallel()
	wide := func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = new(int32(200)), new(int32(200)) }
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newServedLock(t, "nightly")
			a := jobOn(t, ns, "wide", "nightly", wide)
			b := jobOn(t, ns, "next", "nightly")
			untilJob(t, ns, "wide", "resumed", func(j *batchv1.Job) bool { return !fixture.Suspended(j) })
			stop(t, a)
			untilStarted(t, ns, b.Name)
			setPhase(t, podOf(t, b), corev1.PodSucceeded)
			untilLock(t, ns, "nightly", "let go by next", func(l *v1alpha1.DistLock) bool {
				return len(l.Status.Holders) == 0 || strings.HasPrefix(l.Status.Holders[0].Owner, "job/wide/")
			})
		})
	}
}

// blockPodCreation blocks the creation of a Job's pods with an admission webhook, until unblock is called.
func blockPodCreation(t *testing.T, ns, job string) (reached <-chan struct{}, unblock func()) {
	t.Helper()
	at, free := make(chan struct{}), make(chan struct{})
	unblock = sync.OnceFunc(func() { close(free) })
	var once sync.Once
	var inEffect atomic.Bool
	certPEM, keyPEM, err := cert.GenerateSelfSignedCertKey("127.0.0.1", []net.IP{net.IPv4(127, 0, 0, 1)}, nil)
	fixture.Must(t, err)
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	fixture.Must(t, err)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var review admissionv1.AdmissionReview
		var body bytes.Buffer
		if _, err := body.ReadFrom(req.Body); err != nil || json.Unmarshal(body.Bytes(), &review) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if ptr.Deref(review.Request.DryRun, false) {
			inEffect.Store(true)
		} else {
			once.Do(func() { close(at) })
			<-free
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		_ = json.NewEncoder(w).Encode(review)
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	t.Cleanup(unblock)
	webhook := &admissionregistrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		Webhooks: []admissionregistrationv1.ValidatingWebhook{{
			Name:                    "hold.example.com",
			AdmissionReviewVersions: []string{"v1"},
			SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
			TimeoutSeconds:          new(int32(30)),
			ClientConfig:            admissionregistrationv1.WebhookClientConfig{URL: new(server.URL), CABundle: certPEM},
			NamespaceSelector:       &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: ns}},
			ObjectSelector:          &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.JobNameLabel: job}},
			Rules: []admissionregistrationv1.RuleWithOperations{{
				Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create},
				Rule:       admissionregistrationv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
			}},
		}},
	}
	fixture.Must(t, admin.Create(t.Context(), webhook))
	t.Cleanup(func() { _ = admin.Delete(context.WithoutCancel(t.Context()), webhook) })
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		probe := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe", Labels: map[string]string{batchv1.JobNameLabel: job}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/work"}}},
		}
		return inEffect.Load(), admin.Create(ctx, probe, client.DryRunAll)
	}))
	return at, unblock
}
