package simulation

import (
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

func nativeSidecar() []corev1.Container {
	return []corev1.Container{{Name: "sidecar", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
}

// markPods adds what the gate adds to a Job's pod template.
func (r *request) markPods(j *batchv1.Job) {
	template := &j.Spec.Template
	template.Labels = map[string]string{batchv1.JobNameLabel: j.Name}
	if r.adopted {
		return
	}
	template.Labels[v1alpha1.GatedLabel] = j.Labels[v1alpha1.GatedLabel]
	template.Annotations = map[string]string{v1alpha1.LockAnnotation: j.Annotations[v1alpha1.LockAnnotation]}
	if r.once != "" {
		template.Annotations[v1alpha1.RetryInterruptedAnnotation] = "Always"
	} else if j.Spec.PodFailurePolicy == nil {
		template.Annotations[v1alpha1.RetryInterruptedAnnotation] = "BestEffort"
	}
}

// runJob runs the Job controller until the Job has ended and its pods have terminated.
func (r *request) runJob() {
	w, job := r.cluster.world, r.controller.manage()
	if job == nil {
		r.controller.collectGarbage(r.orphaned)
		w.await(&r.cluster.changed, func() bool { return !slices.ContainsFunc(r.controller.pods, (*pod).mayRun) })
		switch {
		case !r.scheduled || r.deleted:
			w.finish(r, aborted)
		case r.group == "" && r.once != "":
			w.finish(r, v1alpha1.ReasonAlreadyDone)
		default:
			w.finish(r, v1alpha1.ReasonSuperseded)
		}
		return
	}
	end := invariants.EndOf(job)
	outcome := end.Reason
	if end.Type == batchv1.JobComplete && outcome != v1alpha1.ReasonAlreadyDone {
		outcome = succeeded
	}
	if outcome == succeeded || job.Spec.Completions != nil && job.Status.Succeeded >= *job.Spec.Completions {
		r.runs[len(r.runs)-1].succeeded = true
		w.checkCountedPods(r)
	}
	w.finish(r, outcome)
	if r.editsWhenFinished {
		w.after(w.randomDuration(300*time.Millisecond), nil, r.editFinishedJob)
	}
	if r.expires {
		w.after(w.randomDuration(100*time.Millisecond), nil, r.controller.deleteExpired)
	}
}

// runPod starts a new pod, if it can start.
func (r *request) runPod(p *pod) {
	if r.hasSidecar {
		p.edit("kube", func(stored *corev1.Pod) { stored.Spec.InitContainers = nativeSidecar() })
	}
	switch {
	case r.obstacle != "":
		p.keepPending(r.obstacle)
	case r.podDelays != nil:
		p.keepPending(slowPull)
		r.startAfter(p, r.podDelays())
	default:
		r.startWork(p)
	}
}

func (r *request) startWork(p *pod) {
	w, annotations := r.cluster.world, p.stored.Annotations
	work := w.begin(r, must(strconv.ParseInt(annotations[v1alpha1.TokenAnnotation], 10, 64)), annotations[v1alpha1.SlotAnnotation])
	c := container{duration: r.duration, stopCode: 143, sidecarStop: r.sidecarStop, exited: func() { w.end(work) }}
	c.restartsOnFailure = r.restartsOnFailure
	if r.parallelism > 1 {
		c.duration = w.randomDuration(r.duration)
	}
	if r.quickAfterToken != 0 && p.token > r.quickAfterToken {
		c.duration = time.Second
	}
	if len(r.runs) <= r.failures {
		c.exitCode = 1
	}
	if r.trapsSignal {
		c.stopCode = 0
	}
	if r.evicted && !r.lostPod {
		w.after(c.duration-1, nil, func() {
			if !p.interrupted {
				r.lostPod = true
				p.evict()
			}
		})
	}
	p.runKubelet(c)
}

// The remaining methods are a user's operations on a Job.

func (r *request) editJob(edit func(*batchv1.Job)) {
	if stored := latest(r.cluster, r.controller.job); stored != nil {
		next := clone(stored)
		edit(next)
		must(r.cluster.update("user", next, false))
	}
}

func (r *request) scale(parallelism int32) {
	r.cluster.world.logf("%s is scaled to %d", r.name, parallelism)
	r.editJob(func(j *batchv1.Job) {
		j.Spec.Parallelism = &parallelism
		j.ManagedFields = append(j.ManagedFields, managedNow(`{"f:spec":{"f:parallelism":{}}}`)...)
	})
}

// editFinishedJob replaces the request, which the policies allow once a Job has finished.
func (r *request) editFinishedJob() {
	r.cluster.world.logf("%s is edited", r.name)
	r.edited = true
	r.editJob(func(j *batchv1.Job) {
		delete(j.Annotations, v1alpha1.SupersedeAnnotation)
		j.Annotations[v1alpha1.OnceAnnotation] = "edited"
	})
}

func (r *request) deleteJob(orphan bool) {
	r.deleted, r.orphaned = true, r.orphaned || orphan
	_, _ = r.cluster.delete("user", r.object) // it may be gone already
}

// recreatePod copies a pod. The policies admit a copy only without its token, so it does no work under
// the lock. It still has the Job's owner reference and label.
func (r *request) recreatePod(original *pod) {
	template := &corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: original.stored.Labels}}
	r.controller.createPod(template, indexOf(original.stored)).runKubelet(container{duration: r.duration, exited: func() {}})
}
