package jobstate

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
)

// WorkHasEnded reports whether a pod has succeeded, or will once its sidecars have stopped.
func WorkHasEnded(pod *corev1.Pod) bool {
	if pod.Status.Phase != corev1.PodRunning {
		return pod.Status.Phase == corev1.PodSucceeded
	}
	statuses := pod.Status.ContainerStatuses
	return len(statuses) > 0 && len(statuses) == len(pod.Spec.Containers) && !slices.ContainsFunc(statuses, func(c corev1.ContainerStatus) bool {
		return c.State.Terminated == nil || c.State.Terminated.ExitCode != 0
	})
}

// sandboxStop allows for the kubelet's own work after a pod's last container has ended.
const sandboxStop = 5 * time.Second

// TimeToStop returns how long a pod can take to terminate after its main containers have ended.
func TimeToStop(pod *corev1.PodSpec) time.Duration {
	if !slices.ContainsFunc(pod.InitContainers, func(c corev1.Container) bool { return c.RestartPolicy != nil }) {
		return sandboxStop
	}
	seconds := min(ptr.Deref(pod.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds), math.MaxInt32)
	return sandboxStop + time.Duration(seconds)*time.Second
}

func stopsWithin(pods []corev1.Pod) (longest time.Duration) {
	for i := range pods {
		if pods[i].Status.Phase == corev1.PodRunning && WorkHasEnded(&pods[i]) {
			longest = max(longest, TimeToStop(&pods[i].Spec))
		}
	}
	return longest
}

// uncounted returns the number of completions that the Job controller is about to add.
func uncounted(job *batchv1.Job, pods []corev1.Pod) (n int32) {
	if len(pods) == 0 {
		return 0
	}
	indexed := ptr.Deref(job.Spec.CompletionMode, "") == batchv1.IndexedCompletion
	recorded := sets.New(slices.Concat(awaitingRemoval(job).Succeeded, awaitingRemoval(job).Failed)...)
	indexes := sets.New[int]()
	for i := range pods {
		pod := &pods[i]
		if !WorkHasEnded(pod) || !metav1.IsControlledBy(pod, job) || !slices.Contains(pod.Finalizers, batchv1.JobTrackingFinalizer) || recorded.Has(pod.UID) {
			continue
		}
		if indexed {
			index, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
			if err != nil || indexes.Has(index) || !isPendingIndex(job, index) {
				continue
			}
			indexes.Insert(index)
		}
		n++
	}
	return n
}

// isPendingIndex reports whether an Indexed Job still needs a success for this index.
func isPendingIndex(job *batchv1.Job, index int) bool {
	for interval := range strings.SplitSeq(job.Status.CompletedIndexes, ",") { // such as 1,3-5
		from, to, _ := strings.Cut(interval, "-")
		first, err := strconv.Atoi(from)
		last, _ := strconv.Atoi(cmp.Or(to, from))
		if err == nil && first <= index && index <= last {
			return false
		}
	}
	return index >= 0 && index < int(ptr.Deref(job.Spec.Completions, 0))
}
