package diagnosis

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// OverdueAt returns when a terminating pod counts as having outlasted its grace period, on the API server's clock. A
// pod's deletionTimestamp is the end of that period, and a healthy kubelet needs a moment more to report the kill.
func OverdueAt(pod *corev1.Pod) time.Time { return pod.DeletionTimestamp.Add(Grace) }

// FirstDue returns the pod whose grace period ends first. There must be a pod, and all must be deleted.
func FirstDue(pods []corev1.Pod) *corev1.Pod {
	first := slices.MinFunc(pods, func(a, b corev1.Pod) int {
		return cmp.Or(a.DeletionTimestamp.Compare(b.DeletionTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	return &first
}
