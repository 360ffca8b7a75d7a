package diagnosis

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func TestACronJobThatCanNeverRunIsReportedBeforeItsFirstJob(t *testing.T) {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}}
	for want, annotations := range map[string]map[string]string{
		"(9 of 2)":      {v1alpha1.LockAnnotation: "ledger", v1alpha1.PermitsAnnotation: "9"},
		"spec.remember": {v1alpha1.LockAnnotation: "ledger", v1alpha1.OnceAnnotation: "w"},
		"spec.perKey":   {v1alpha1.LockAnnotation: "ledger.42"},
	} {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "nightly"}}
		cron.Spec.JobTemplate.Annotations = annotations
		s := Snapshot{Locks: []*v1alpha1.DistLock{l}, CronJobs: []*batchv1.CronJob{cron}, HasAllLocks: true}
		if got := s.Usages().Problems(time.Now()); len(got) != 1 || !strings.Contains(got[0].String(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}
