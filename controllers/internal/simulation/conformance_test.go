package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The model responds like a real API server.
func TestAPIServerModel_Conformance_Slow(t *testing.T) {
	e := modeledCluster(t)
	namespace := e.Namespace(t)
	want := sendRandomOperations(t.Context(), e.Client(), namespace)
	var got []string
	simulate(t, 0, func(w *world) {
		w.allowInvalid = true
		w.spawn(nil, func() {
			got = sendRandomOperations(w.ctx, &connection{cluster: w.local, process: &process{}}, namespace)
		})
		w.within(time.Hour, "all operations return", func() bool { return got != nil })
	})
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("operation %d:\nmodel: %s\nreal:  %s", i, got[i], want[i])
		}
	}
}

// sendRandomOperations sends a fixed pseudorandom sequence of operations, many of them based on stale versions,
// and describes each response.
func sendRandomOperations(ctx context.Context, c client.Client, namespace string) (responses []string) {
	random := rand.New(rand.NewPCG(1, 1))
	object := metav1.ObjectMeta{Namespace: namespace, Name: "a", Annotations: map[string]string{"example.com/a": "0"}}
	unmanaged := batchv1.JobSpec{Suspend: new(true), ManagedBy: new("example.com/none")}
	unmanaged.Template.Spec = corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "main", Image: "example.com/main"}}}
	for _, template := range []client.Object{
		&v1alpha1.DistLock{ObjectMeta: object},
		&v1alpha1.LockClaim{ObjectMeta: object, Spec: v1alpha1.LockClaimSpec{LockName: "a"}},
		&batchv1.Job{ObjectMeta: object, Spec: unmanaged},
	} {
		var versions []client.Object
		for range 300 {
			o, operation := clone(template), "create"
			if len(versions) > 0 && random.IntN(6) > 0 {
				o = clone(versions[max(len(versions)-1-random.IntN(2), 0)])
				operation = []string{"get", "update", "update", "status", "status", "patch", "patch", "delete"}[random.IntN(8)]
			}
			err := send(ctx, c, operation, o, random.Int32N(3))
			response := fmt.Sprint(operation, " ", kindOf(o), " ", apierrors.ReasonForError(err))
			if err == nil && operation != "delete" {
				changed := len(versions) == 0 || objects.VersionOf(o) > objects.VersionOf(versions[len(versions)-1])
				response += fmt.Sprintln(changed, o.GetGeneration(), o.GetAnnotations(), describe(change{object: o}))
				versions = append(versions, o)
			}
			responses = append(responses, response)
		}
	}
	return responses
}

func send(ctx context.Context, c client.Client, operation string, o client.Object, value int32) error {
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"metadata": {"annotations": {"example.com/b": "%d"}}}`, value))
	if operation == "create" {
		return c.Create(ctx, o)
	}
	switch o := o.(type) {
	case *v1alpha1.DistLock:
		o.Spec.MinHoldSeconds, o.Status.FencingToken = value, int64(value+1)
	case *v1alpha1.LockClaim:
		o.Status.FencingToken = int64(value + 1)
	case *batchv1.Job:
		if operation == "status" || operation == "update" { // the controller only patches Jobs
			return c.Status().Patch(ctx, o, append(objects.TestUnchanged(clone(o), true), objects.TestConditions(o), objects.Set("/status/active", value+1)))
		}
		patch = append(objects.TestUnchanged(clone(o), value > 0), objects.SetAnnotation("example.com/a", fmt.Sprint(value)))
	}
	switch operation {
	case "get":
		return c.Get(ctx, client.ObjectKeyFromObject(o), o)
	case "update":
		return c.Update(ctx, o)
	case "status":
		return c.Status().Update(ctx, o)
	case "patch":
		return c.Patch(ctx, o, patch)
	}
	return c.Delete(ctx, o, client.PropagationPolicy(metav1.DeletePropagationBackground),
		client.Preconditions{UID: new(o.GetUID()), ResourceVersion: new(o.GetResourceVersion())})
}

// modeledCluster starts a real cluster, or skips the test if the models do not imitate its version.
func modeledCluster(t *testing.T) *env.Env {
	t.Helper()
	e := env.New(t)
	server, err := discovery.NewDiscoveryClientForConfigOrDie(e.Config()).ServerVersion()
	fixture.Must(t, err)
	if version.MustParseGeneric(server.GitVersion).LessThan(version.MajorMinor(1, 34)) {
		t.Skip("the models imitate Kubernetes 1.34 and later: set KUBERNETES=newest")
	}
	return e
}
