package containers

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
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
