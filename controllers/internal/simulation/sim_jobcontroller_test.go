package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// jobController models kube-controller-manager for one Job with podReplacementPolicy Failed. It follows
// syncJob in pkg/controller/job, and TestJobControllerModel_Conformance compares the two.
//
// Each sync acts on an old snapshot of the Job and an older one of its pods. It can therefore create a pod
// after the Job was suspended or deleted, and discard a pod that has succeeded.
type jobController struct {
	*cluster
	job  *batchv1.Job // as it was created
	pods []*pod
	// run starts a new pod.
	run func(*pod)
	// blockedUntil is when a policy stops rejecting the removal of finalizers.
	blockedUntil time.Duration
	// behindUntil is when a backlog of other Jobs stops delaying the next sync.
	behindUntil time.Duration
	// missedPod is set if it still expects a pod that it first saw terminating. It then only counts pods.
	missedPod bool
	// expectsUntil, unless it is zero, is when missedPod expires. As in Kubernetes, that triggers no sync.
	expectsUntil time.Duration
	// missedByGate is set if the gate's webhook was unavailable for the write that it had to turn into a failure.
	missedByGate bool
	// failedByGate is set if the gate has failed the Job.
	failedByGate bool
	// rejectsPods is set if admission rejects every pod.
	rejectsPods bool
	// retryAt is the end of the backoff after a pod failure, and dueAt the time of a sync without an event.
	retryAt, dueAt time.Duration
	pace           podPace
	// admitAt is when admission stops rejecting the next pod, or zero before the first attempt to create it.
	admitAt time.Duration
}

// podPace delays the creation of a Job's pods.
type podPace struct {
	// backoff replaces podFailureBackoff. Kubernetes doubles that with each failure.
	backoff time.Duration
	// rejection returns for how long admission rejects a new pod. It can be nil.
	rejection func() time.Duration
}

// admits reports whether admission accepts a pod now. Otherwise it schedules the next attempt.
func (jc *jobController) admits() bool {
	if jc.admitAt == 0 && jc.pace.rejection != nil {
		jc.admitAt = jc.world.now + jc.pace.rejection()
	}
	if jc.world.now < jc.admitAt {
		jc.syncAt(jc.admitAt)
		return false
	}
	jc.admitAt = 0
	return true
}

const (
	podBatchPeriod    = time.Second
	podFailureBackoff = 10 * time.Second
)

// manage syncs the Job until it has finished, and returns it. It returns nil if the Job was deleted.
func (jc *jobController) manage() *batchv1.Job {
	for w := jc.world; ; {
		for w.now < jc.behindUntil {
			w.sleep(min(jc.behindUntil-w.now, time.Second))
		}
		pods := jc.snapshot()
		w.sleep(w.randomDuration(100 * time.Millisecond))
		job := latest(jc.cluster, jc.job)
		w.sleep(w.randomDuration(100 * time.Millisecond))
		if job == nil {
			return nil
		}
		s := &jobSync{jobController: jc, job: clone(job), pods: pods}
		if s.sync() {
			return s.job
		}
		w.await(&jc.changed, func() bool { return latest(jc.cluster, job) != job || !slices.Equal(jc.snapshot(), pods) || jc.isDue() })
		// Only a change of the spec bypasses the batch period.
		jc.syncAt(w.now + podBatchPeriod)
		w.await(&jc.changed, func() bool {
			now := latest(jc.cluster, job)
			return now == nil || now.Generation != job.Generation || jc.isDue()
		})
		jc.dueAt = 0
	}
}

func (jc *jobController) isDue() bool { return jc.dueAt != 0 && jc.world.now >= jc.dueAt }

func (jc *jobController) syncAt(at time.Duration) {
	if w := jc.world; jc.dueAt == 0 || at < jc.dueAt {
		jc.dueAt = at
		w.after(at-w.now, nil, func() { w.broadcast(&jc.changed) })
	}
}

func (jc *jobController) snapshot() (pods []*corev1.Pod) {
	for _, p := range jc.pods {
		if p.stored != nil {
			pods = append(pods, p.stored)
		}
	}
	return pods
}

func (jc *jobController) podOf(stored *corev1.Pod) *pod {
	return jc.pods[slices.IndexFunc(jc.pods, func(p *pod) bool { return p.uid == stored.UID })]
}

// createPod stores a pod from a template. index is ignored unless the Job is Indexed.
func (jc *jobController) createPod(template *corev1.PodTemplateSpec, index int) *pod {
	object := &corev1.Pod{ObjectMeta: *template.ObjectMeta.DeepCopy(), Spec: corev1.PodSpec{Containers: make([]corev1.Container, 1)}}
	object.Namespace, object.Name, object.Status.Phase = jc.job.Namespace, fmt.Sprintf("%s-%d", jc.job.Name, len(jc.pods)), corev1.PodRunning
	object.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(jc.job, batchv1.SchemeGroupVersion.WithKind("Job"))}
	metav1.SetMetaDataLabel(&object.ObjectMeta, batchv1.ControllerUidLabel, string(jc.job.UID))
	if isIndexed(jc.job) {
		metav1.SetMetaDataAnnotation(&object.ObjectMeta, batchv1.JobCompletionIndexAnnotation, strconv.Itoa(index))
	}
	object = must(jc.create("kube", object)).(*corev1.Pod)
	jc.pods = append(jc.pods, &pod{cluster: jc.cluster, uid: object.UID, stored: object, token: tokenOf(object), index: index})
	return jc.pods[len(jc.pods)-1]
}

// untrack removes the Job controller's finalizer from a pod, and reports whether it could.
func (jc *jobController) untrack(stored *corev1.Pod) bool {
	if jc.world.now < jc.blockedUntil {
		jc.syncAt(min(jc.blockedUntil, jc.world.now+time.Minute))
		return false
	}
	jc.podOf(stored).edit("kube", func(p *corev1.Pod) { p.Finalizers = nil })
	return true
}

// collectGarbage deletes or orphans the pods of a deleted Job.
func (jc *jobController) collectGarbage(orphan bool) {
	for _, p := range jc.pods {
		p.edit("kube", func(stored *corev1.Pod) {
			if stored.Finalizers = nil; orphan {
				stored.OwnerReferences = nil
			}
		})
		if !orphan {
			p.delete("kube")
		}
	}
}

// deleteExpired is the controller for ttlSecondsAfterFinished.
func (jc *jobController) deleteExpired() {
	if _, err := jc.delete("kube", jc.job); err == nil {
		jc.collectGarbage(false)
	}
}

func isIndexed(job *batchv1.Job) bool {
	return ptr.Deref(job.Spec.CompletionMode, "") == batchv1.IndexedCompletion
}

func indexOf(p *corev1.Pod) int {
	index, _ := strconv.Atoi(p.Annotations[batchv1.JobCompletionIndexAnnotation])
	return index
}

// tokenOf returns zero for a copy of a pod.
func tokenOf(p *corev1.Pod) int64 {
	token, _ := strconv.ParseInt(p.Annotations[v1alpha1.TokenAnnotation], 10, 64)
	return token
}

// parseIndexes reads a list such as 0,2-3.
func parseIndexes(list string) sets.Set[int] {
	indexes := sets.New[int]()
	for interval := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		from, to, _ := strings.Cut(interval, "-")
		for i := must(strconv.Atoi(from)); i <= must(strconv.Atoi(cmp.Or(to, from))); i++ {
			indexes.Insert(i)
		}
	}
	return indexes
}

func formatIndexes(indexes sets.Set[int]) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(sets.List(indexes)), "[]"), " ", ",")
}
