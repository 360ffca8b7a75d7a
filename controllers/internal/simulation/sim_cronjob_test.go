package simulation

import (
	"cmp"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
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
	noNode          obstacle = "Unschedulable"
	busyScheduler   obstacle = "gates removed"    // the pod's status still shows them
	crashLoop       obstacle = "CrashLoopBackOff" // with restartPolicy: OnFailure
)

// keepPending reports an obstacle as the scheduler or a kubelet would, until the pod is deleted or started. The obstacle
// replaces any earlier one.
func (p *pod) keepPending(o obstacle) {
	p.edit("kubelet", func(stored *corev1.Pod) {
		status, now := &stored.Status, metav1.Now().Rfc3339Copy()
		unscheduled := corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, LastTransitionTime: now}
		status.Phase, status.ContainerStatuses, stored.Spec.SchedulingGates = corev1.PodPending, nil, nil
		if len(status.Conditions) > 0 && status.Conditions[0].Status == corev1.ConditionFalse {
			status.Conditions[0] = corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: now}
		}
		status.InitContainerStatuses = slices.DeleteFunc(status.InitContainerStatuses, func(c corev1.ContainerStatus) bool { return c.Name == "sidecar" })
		if len(status.InitContainerStatuses) > 0 {
			status.InitContainerStatuses[0].State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: now}}
		}
		switch o {
		case slowInit:
			status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		case schedulingGates:
			stored.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "quota"}}
			fallthrough
		case busyScheduler:
			unscheduled.Reason = corev1.PodReasonSchedulingGated
			fallthrough
		case noNode:
			status.Conditions = []corev1.PodCondition{unscheduled}
			return
		case crashLoop:
			status.Phase = corev1.PodRunning
			fallthrough
		default:
			waiting := &corev1.ContainerStateWaiting{Reason: string(o)}
			status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: waiting}}}
		}
		for _, sidecar := range stored.Spec.InitContainers {
			running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
			status.InitContainerStatuses = append(status.InitContainerStatuses, corev1.ContainerStatus{Name: sidecar.Name, State: running})
		}
	})
	w := p.cluster.world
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

func isRestarting(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodRunning && len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].State.Waiting != nil
}

// removeObstacle lets a Job's pending and future pods start.
func (r *request) removeObstacle() {
	r.obstacle = ""
	r.controller.rejectsPods = false
	r.controller.syncAt(r.cluster.world.now + time.Second)
	for _, p := range r.controller.pods {
		r.startAfter(p, nil)
	}
}

// delay is an obstacle that ends by itself.
type delay struct {
	obstacle obstacle
	lasts    time.Duration
}

// startAfter starts a pending pod after some delays, unless it is deleted first.
func (r *request) startAfter(p *pod, delays []delay) {
	switch {
	case p.stored == nil || (p.stored.Status.Phase != corev1.PodPending && !isRestarting(p.stored)) || p.stored.DeletionTimestamp != nil:
	case len(delays) > 0:
		p.keepPending(delays[0].obstacle)
		r.cluster.world.after(delays[0].lasts, nil, func() { r.startAfter(p, delays[1:]) })
	default:
		p.edit("kubelet", func(stored *corev1.Pod) {
			stored.Spec.SchedulingGates, stored.Status = nil, corev1.PodStatus{Phase: corev1.PodRunning}
		})
		r.startWork(p)
	}
}

func (w *world) removeObstacles() {
	for _, r := range w.requests {
		if r.obstacle != "" {
			r.removeObstacle()
		}
	}
}

// The fields that a user manages in a CronJob, and the CronJob controller in a run.
const (
	templateFields = `"f:template":{"f:spec":{"f:containers":{"k:{\"name\":\"main\"}":{".":{},"f:name":{},"f:image":{}}}}}`
	cronJobFields  = `{"f:spec":{"f:jobTemplate":{"f:spec":{` + templateFields + `}}}}`
	runFields      = `{"f:metadata":{"f:ownerReferences":{}},"f:spec":{"f:parallelism":{},` + templateFields + `}}`
)

// managedNow returns the managed fields of a manager that has just written them.
func managedNow(fields string) []metav1.ManagedFieldsEntry {
	return []metav1.ManagedFieldsEntry{{Time: new(metav1.Now().Rfc3339Copy()), FieldsV1: metav1.NewFieldsV1(fields)}}
}

// createCronJob stores a CronJob. Tests submit its runs themselves.
func (c *cluster) createCronJob(name, locks string) *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name, Annotations: map[string]string{v1alpha1.LockAnnotation: locks}}}
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "first"}}
	cron.ManagedFields = managedNow(cronJobFields)
	return must(c.create("user", cron)).(*batchv1.CronJob)
}

// cronJobShape describes a CronJob that may share a run-once name with others.
type cronJobShape struct {
	namespace, name    string
	lock, once, ifDone string
	inTemplate         bool // the lock and the run-once name are in the jobTemplate
	suspended          bool
}

// createShapedCronJob stores a CronJob. By default, it is in lockNamespace, and requests the lock a.
func (c *cluster) createShapedCronJob(s cronJobShape) *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: cmp.Or(s.namespace, lockNamespace), Name: s.name}}
	cron.Spec.Suspend = &s.suspended
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "first"}}
	requester := &cron.ObjectMeta
	if s.inTemplate {
		requester = &cron.Spec.JobTemplate.ObjectMeta
	}
	metav1.SetMetaDataAnnotation(requester, v1alpha1.LockAnnotation, cmp.Or(s.lock, lockNamespace+"/a"))
	if s.once != "" {
		metav1.SetMetaDataAnnotation(requester, v1alpha1.OnceAnnotation, s.once)
	}
	if s.ifDone != "" {
		metav1.SetMetaDataAnnotation(&cron.ObjectMeta, v1alpha1.IfDoneAnnotation, s.ifDone)
	}
	return must(c.create("user", cron)).(*batchv1.CronJob)
}

// expectDiscarded checks that a scheduled run ends without starting. It must fail with a reason and a message that contains
// a text, or be deleted if that text is empty.
func (w *world) expectDiscarded(run *request, reason, text string) {
	w.within(30*time.Second, "the run ends", run.ended)
	stored := latest(run.cluster, run.object.(*batchv1.Job))
	switch {
	case run.started():
		w.failf("%s has started", run.name)
	case text == "" && stored != nil:
		w.failf("%s was not deleted: %+v", run.name, stored.Status.Conditions)
	case text == "":
	case stored == nil:
		w.failf("%s was deleted", run.name)
	case run.outcome != reason || !strings.Contains(workload.Decision(stored).Message, text):
		w.failf("%s has %+v, want %s with %q", run.name, stored.Status.Conditions, reason, text)
	}
}

func (c *cluster) editCronJob(cron *batchv1.CronJob, edit func(*batchv1.CronJobSpec)) *batchv1.CronJob {
	next := clone(latest(c, cron))
	edit(&next.Spec)
	next.ManagedFields = managedNow(cronJobFields)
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
