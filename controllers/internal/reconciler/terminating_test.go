package reconciler

import (
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The cache lacks the earlier pods of an adopted Job. Such a pod is reported if a live list has found it, and only once it is overdue.
func TestFindOverduePods_PodIsNotCached(t *testing.T) {
	for name, c := range map[string]struct {
		deleted bool
		dueIn   time.Duration
		want    bool
	}{
		"overdue":                 {deleted: true, dueIn: -time.Hour, want: true},
		"within its grace period": {deleted: true, dueIn: time.Hour},
		"running":                 {},
	} {
		a := newJobCluster()
		a.arrive("adopted", time.Minute)
		job := a.grant("adopted").Ref.UID
		pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: "lost"}, Status: corev1.PodStatus{Phase: corev1.PodRunning}}
		if c.deleted {
			pod.DeletionTimestamp = new(metav1.NewTime(a.now.Add(c.dueIn)))
		}
		d := &decision{Stored: a.lock}
		d.Key = a.key
		d.Pods = map[types.UID]podCheck{job: {Left: []corev1.Pod{pod}}}
		if _, reported := a.reconciler.findOverduePods(t.Context(), d)[job]; reported != c.want {
			t.Errorf("%s: the pod is reported: %t, want %t", name, reported, c.want)
		}
	}
}

// Neither a missing lock nor the hold of an application has pods to report.
func TestFindOverduePods_WithoutJob(t *testing.T) {
	a := newJobCluster()
	a.lock.Status.Holders = []v1alpha1.Hold{{Owner: "application"}}
	for _, d := range []*decision{{}, {Stored: a.lock}} {
		if overdue := a.reconciler.findOverduePods(t.Context(), d); len(overdue) > 0 {
			t.Errorf("the overdue pods are %v", overdue)
		}
	}
}

// The index has only terminating pods, and only those of a Job.
func TestTerminatingPodOf_NeedsDeletionAndJob(t *testing.T) {
	ofJob := metav1.ObjectMeta{
		Labels:      map[string]string{batchv1.ControllerUidLabel: "work", batchv1.JobNameLabel: "work"},
		Annotations: map[string]string{v1alpha1.TokenAnnotation: "7"},
	}
	for name, c := range map[string]struct {
		meta    metav1.ObjectMeta
		deleted bool
		want    []string
	}{
		"terminating":   {meta: ofJob, deleted: true, want: []string{"work"}},
		"running":       {meta: ofJob},
		"without a Job": {deleted: true},
	} {
		pod := &corev1.Pod{ObjectMeta: c.meta, Spec: corev1.PodSpec{NodeName: "lost"}, Status: corev1.PodStatus{Phase: corev1.PodRunning}}
		if c.deleted {
			pod.DeletionTimestamp = new(metav1.Now())
		}
		if got := TerminatingPodOf(pod); !slices.Equal(got, c.want) {
			t.Errorf("%s: the keys are %q, want %q", name, got, c.want)
		}
	}
}
