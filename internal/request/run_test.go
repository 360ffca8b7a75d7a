package request

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A rerun shares only its work with a scheduled run, and a manual run has work only under a name of its own.
func TestFromJob_KindsOfRuns(t *testing.T) {
	const (
		inKolkata = "2026-01-01T05:30:00+05:30"
		work      = "billing@1767225600"
	)
	for name, c := range map[string]struct {
		scheduledAt, instantiate, ownOnce string
		isOrphaned                        bool
		isScheduled, isRerun              bool
		work, group                       string
	}{
		"scheduled run":                  {scheduledAt: inKolkata, isScheduled: true, work: work, group: "latest"},
		"orphaned scheduled run":         {scheduledAt: inKolkata, isOrphaned: true, work: work, group: "latest"},
		"rerun":                          {scheduledAt: inKolkata, instantiate: manual, isRerun: true, work: work},
		"orphaned rerun":                 {scheduledAt: inKolkata, instantiate: manual, isOrphaned: true, isRerun: true, work: work},
		"manual run":                     {instantiate: manual, group: "latest"},
		"manual run with its own name":   {instantiate: manual, ownOnce: "billing", work: "billing", group: "latest"},
		"manual run with a copy's mark":  {instantiate: manual, ownOnce: "other", group: "latest"},
		"Job that no CronJob has shaped": {isOrphaned: true, work: "billing", group: "latest"},
	} {
		job := &metav1.ObjectMeta{Annotations: map[string]string{
			v1alpha1.LockAnnotation: "ledger", v1alpha1.OnceAnnotation: "billing", v1alpha1.SupersedeAnnotation: "latest",
			scheduledAt: c.scheduledAt, instantiate: c.instantiate, v1alpha1.OwnOnceAnnotation: c.ownOnce,
		}}
		if !c.isOrphaned {
			job.OwnerReferences = []metav1.OwnerReference{{Kind: "CronJob", Name: "billing", Controller: ptr.To(true)}}
		}
		r := FromJob(job)
		if r.Work != c.work || r.Group != c.group {
			t.Errorf("%s: got the work %q and the group %q", name, r.Work, r.Group)
		}
		if IsScheduledRun(job) != c.isScheduled || ScheduledTime(job).IsZero() == c.isScheduled || IsRerun(job) != c.isRerun {
			t.Errorf("%s: scheduled: %t, at %s, rerun: %t", name, IsScheduledRun(job), ScheduledTime(job), IsRerun(job))
		}
		if c.scheduledAt != "" && !WorkTime(job).Equal(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)) {
			t.Errorf("%s: its work is that of %s", name, WorkTime(job))
		}
	}
}
