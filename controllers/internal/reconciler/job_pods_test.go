package reconciler

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// An empty page does not prove that a Job's pods have ended.
func TestRunningPods_AfterEmptyPage(t *testing.T) {
	if running, err := hasRunningPods(t.Context(), pagedPods{}, "billing", "work"); !running || err != nil {
		t.Errorf("the pod was found: %t, with error %v", running, err)
	}
}

// A Job with thousands of running pods does not make every reconcile of its lock time out.
func TestRunningPods_LargeJob(t *testing.T) {
	if running, err := hasRunningPods(t.Context(), &podsOfLargeJob{}, "billing", "work"); !running || err != nil {
		t.Errorf("a pod was found: %t, with error %v", running, err)
	}
}

// podsOfLargeJob returns one pod on each page. It has more pages than a reconcile has time for.
type podsOfLargeJob struct {
	client.Reader
	pages int
}

func (p *podsOfLargeJob) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	p.pages++
	if p.pages > 1000 {
		return context.DeadlineExceeded
	}
	list := into.(*corev1.PodList)
	list.Items = make([]corev1.Pod, 1)
	list.Continue = "more"
	return nil
}
