package simulation

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// obstacle is why a Job's pods never start a regular container.
type obstacle string

const (
	badImage        obstacle = "ImagePullBackOff"
	missingSecret   obstacle = "CreateContainerConfigError"
	slowPull        obstacle = "ContainerCreating"
	rejectedPod     obstacle = "rejected"
	slowInit        obstacle = "init container"
	schedulingGates obstacle = "scheduling gates"
)

// keepPending reports the request's obstacle as a kubelet would, until the pod is deleted or the obstacle is removed.
func (r *request) keepPending(p *pod) {
	p.edit("kubelet", func(stored *corev1.Pod) {
		stored.Status.Phase = corev1.PodPending
		switch r.obstacle {
		case slowInit:
			stored.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		case schedulingGates:
			stored.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "quota"}}
		default:
			waiting := &corev1.ContainerStateWaiting{Reason: string(r.obstacle)}
			stored.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: waiting}}}
		}
	})
	w := r.cluster.world
	p.onDelete = func() {
		w.after(w.randomDuration(2*time.Second), nil, func() {
			p.edit("kubelet", func(stored *corev1.Pod) {
				stored.Status = corev1.PodStatus{Phase: corev1.PodFailed, Conditions: stored.Status.Conditions, ContainerStatuses: exitedWith(137)}
				stored.Status.ContainerStatuses[0].State.Terminated.Reason = "ContainerStatusUnknown"
			})
			w.after(w.randomDuration(2*time.Second), nil, p.release)
		})
	}
}

// removeObstacle lets a Job's pending and future pods start.
func (r *request) removeObstacle() {
	r.obstacle = ""
	r.controller.rejectsPods = false
	r.controller.syncAt(r.cluster.world.now + time.Second)
	for _, p := range r.controller.pods {
		if p.stored != nil && p.stored.Status.Phase == corev1.PodPending && p.stored.DeletionTimestamp == nil {
			p.edit("kubelet", func(stored *corev1.Pod) { stored.Status = corev1.PodStatus{Phase: corev1.PodRunning} })
			r.runPod(p)
		}
	}
}

func (w *world) removeObstacles() {
	for _, r := range w.requests {
		if r.obstacle != "" {
			r.removeObstacle()
		}
	}
}

// createCronJob stores a CronJob. Tests submit its runs themselves.
func (c *cluster) createCronJob(name, locks string) *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name, Annotations: map[string]string{v1alpha1.LockAnnotation: locks}}}
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{Image: "first"}}
	return must(c.create("user", cron)).(*batchv1.CronJob)
}

func (c *cluster) editCronJob(cron *batchv1.CronJob, edit func(*batchv1.CronJobSpec)) *batchv1.CronJob {
	next := clone(latest(c, cron))
	edit(&next.Spec)
	return must(c.update("user", next, false)).(*batchv1.CronJob)
}

func changeImage(s *batchv1.CronJobSpec) { s.JobTemplate.Spec.Template.Spec.Containers[0].Image += "+" }

// submitRuns submits a number of equal Jobs, each in its own second.
func (c *cluster) submitRuns(n int, r request) (runs []*request) {
	r.kind = job
	for range n {
		runs = append(runs, c.submit(r))
		c.world.runFor(time.Second)
	}
	return runs
}
