package reconciler

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// updateStatus stores the status of an object, either conditionally or whatever the stored version is.
func updateStatus(ctx context.Context, c client.StatusClient, o client.Object, status any, unconditional bool) error {
	if unconditional {
		return c.Status().Patch(ctx, o, objects.JobPatch{objects.Set("/status", status)})
	}
	return c.Status().Update(ctx, o)
}

// cachedRunningPods replaces a live list. Most cached pods lack the label with their Job's UID.
func cachedRunningPods(ctx context.Context, cache client.Reader, job types.UID) ([]corev1.Pod, error) {
	var pods corev1.PodList
	err := cache.List(ctx, &pods, client.MatchingFieldsSelector{Selector: mayRunSelector})
	return slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool {
		owner := metav1.GetControllerOf(&p)
		return p.Labels[batchv1.ControllerUidLabel] != string(job) && (owner == nil || owner.UID != job)
	}), err
}

// readFrom returns the cache if a live read is disabled.
func readFrom(disabled bool, cache, live client.Reader) client.Reader {
	return either(disabled, cache, live)
}
