package reconciler

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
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
