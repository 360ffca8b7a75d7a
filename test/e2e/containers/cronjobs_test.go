package containers

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// Both CronJobs are due in the same second of every minute, and each run takes several seconds.
func TestCronJobs_MutualExclusion(t *testing.T) {
	s := newNodeFixture(t)
	l := s.lock("ledger")
	granted := s.grants(l)
	crons := []string{"invoices", "payments"}
	for _, name := range crons {
		fixture.Must(s, c.Create(t.Context(), &batchv1.CronJob{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name, Annotations: map[string]string{v1alpha1.LockAnnotation: l.Name}},
			Spec: batchv1.CronJobSpec{
				Schedule: "* * * * *",
				JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{
					Template: corev1.PodTemplateSpec{Spec: s.pod("/work", "guard", "-for=15s")},
				}},
			},
		}))
	}
	for _, name := range crons {
		s.awaitEntry(3, guard.Ended, name)
	}
	s.expectNoOverlap()
	log, tokens := s.log(), granted()
	for i, e := range log {
		job := e.Pod[:strings.LastIndex(e.Pod, "-")] // the pod's name without its last part
		if e.Token == 0 || tokens[job] != e.Token {
			t.Errorf("in the environment of %s is the token %d, and the lock granted %s %d", e.Pod, e.Token, job, tokens[job])
		}
		if e.Event == guard.Started && i > 0 {
			t.Logf("%s began %s after %s had ended, with token %d after %d", e.Pod, formatDuration(e.At-log[i-1].At), log[i-1].Pod, e.Token, log[i-1].Token)
		}
	}
}

// One of the README's CronJobs gets a mistyped image tag, and the other keeps running. Correcting the tag is the whole
// repair.
func TestCronJobs_BadImageYields(t *testing.T) {
	s := newNodeFixture(t)
	// Each deploy shortens the manifest's start timeout, because applying the file would undo a patch.
	deploy := func(invoicesImage string) {
		shell(t, `sed 's/startTimeoutSeconds: 600/startTimeoutSeconds: 20/' docs/getting-started/cronjobs.yaml |
			awk '!done && sub(/busybox:1.37/, "`+invoicesImage+`") { done = 1 } 1' |
			kubectl apply -f - --namespace=`+s.ns)
	}
	deploy("busybox:1.37-typo")
	awaitRun := func(cronJob, what string, wanted func(*batchv1.Job) bool) (found *batchv1.Job) {
		fixture.Until(t, "a run of "+cronJob+" "+what, func() bool {
			var jobs batchv1.JobList
			fixture.Must(t, c.List(t.Context(), &jobs, client.InNamespace(s.ns)))
			i := slices.IndexFunc(jobs.Items, func(j batchv1.Job) bool { return strings.HasPrefix(j.Name, cronJob) && wanted(&j) })
			if i >= 0 {
				found = &jobs.Items[i]
			}
			return i >= 0
		})
		return found
	}
	completedAfter := func(earlier *batchv1.Job) func(*batchv1.Job) bool {
		return func(j *batchv1.Job) bool { return fixture.Complete(j) && fixture.Token(j) > fixture.Token(earlier) }
	}

	awaitRun("invoices", "has started", func(j *batchv1.Job) bool { return j.Status.Active > 0 })
	broken := awaitRun("invoices", "has yielded", func(j *batchv1.Job) bool { return j.Annotations[v1alpha1.YieldedAnnotation] != "" })
	passed := awaitRun("payments", "has passed it", completedAfter(broken))
	fixture.AwaitEvent(t, c, s.ns, "LockRevoked", "Image")

	deploy("busybox:1.37")
	awaitRun(broken.Name, "has failed", func(j *batchv1.Job) bool { return fixture.Finished(j) && !fixture.Complete(j) })
	awaitRun("invoices", "has completed", completedAfter(passed))
	awaitRun("payments", "has completed again", completedAfter(passed))
}

// A lone CronJob with Forbid has no waiter, so its broken run never yields. Correcting the tag is still the whole repair.
// The run fails once its pod has been unable to start for the whole start timeout, and no sooner.
func TestCronJobs_LoneCronJobIsRepaired(t *testing.T) {
	const startTimeout = 45 * time.Second
	s := newNodeFixture(t)
	l := s.lock("ledger", func(spec *v1alpha1.DistLockSpec) { spec.StartTimeoutSeconds = new(int32(startTimeout.Seconds())) })
	cron := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "invoices", Annotations: map[string]string{v1alpha1.LockAnnotation: l.Name}},
		Spec: batchv1.CronJobSpec{
			Schedule:          "* * * * *",
			ConcurrencyPolicy: batchv1.ForbidConcurrent,
			JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{
				Template: corev1.PodTemplateSpec{Spec: s.pod("/work", "guard", "-for=1s")},
			}},
		},
	}
	corrected := cron.DeepCopy()
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Image += "-typo"
	fixture.Must(t, c.Create(t.Context(), cron))
	pod := fixture.AwaitAny(t, c, s.ns, "of the broken run", func(p *corev1.Pod) bool { return p.Labels[batchv1.JobNameLabel] != "" })

	patch := client.MergeFrom(cron.DeepCopy())
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = corrected.Spec.JobTemplate.Spec.Template.Spec.Containers
	fixture.Must(t, c.Patch(t.Context(), cron, patch))
	fixture.AwaitEvent(t, c, s.ns, "OutdatedRun", "Image")
	var run batchv1.Job
	fixture.Must(t, c.Get(t.Context(), client.ObjectKey{Namespace: s.ns, Name: pod.Labels[batchv1.JobNameLabel]}, &run))
	failure := workload.Decision(&run)
	if failure == nil || failure.Reason != v1alpha1.ReasonOutdated || failure.LastTransitionTime.Sub(pod.CreationTimestamp.Time) < startTimeout {
		t.Errorf("the pod was created at %s, and the run has ended with %+v", pod.CreationTimestamp, failure)
	}
	s.awaitEntry(1, guard.Ended, cron.Name)
}

// grants watches a lock, and returns a function that reports the tokens granted so far, by Job name. It reads them
// from the lock's stored versions.
func (s *nodeFixture) grants(l *v1alpha1.DistLock) func() map[string]int64 {
	s.Helper()
	w, err := c.Watch(s.Context(), &v1alpha1.DistLockList{}, client.InNamespace(s.ns))
	fixture.Must(s, err)
	tokens, ended := map[string]int64{}, make(chan struct{})
	go func() {
		defer close(ended)
		for e := range w.ResultChan() {
			if version, ok := e.Object.(*v1alpha1.DistLock); ok && version.Name == l.Name {
				for _, h := range version.Status.Holders {
					tokens[h.Ref.Name] = h.FencingToken
				}
			}
		}
	}()
	return func() map[string]int64 {
		w.Stop()
		<-ended
		return tokens
	}
}
