package backend

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
)

// A search for job/NAME lists that Job before the newer ones whose names begin with NAME.
func TestSearch_ExactJobComesFirst(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	for i, name := range []string{"report", "report-2", "report-daily"} {
		j := gated("billing", name)
		j.UID = types.UID(name)
		j.CreationTimestamp = metav1.NewTime(time.Now().Add(time.Duration(i-10) * time.Minute))
		b.jobs.add(j)
	}
	for search, want := range map[string]string{"job/report": "Job/report", "job/billing/report": "Job/report", "job/repo": "Job/report-daily"} {
		if found := b.View(ui.Query{Search: search}).Requests; len(found) != 3 || found[0].Name != want {
			t.Errorf("a search for %s finds %+v, want %s first", search, found, want)
		}
	}
}

// The history of another namespace's lock is not visible, which differs from a run that it has not recorded.
func TestSearch_LastRunOfGuest(t *testing.T) {
	t.Parallel()
	for lock, want := range map[string]string{"platform/database": "is not visible from this namespace", "mail": "is unknown"} {
		b := eventfulBoard()
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "vacuum", UID: "vacuum"}}
		cron.Annotations = map[string]string{v1alpha1.LockAnnotation: lock}
		cron.Spec.Schedule = "0 * * * *"
		cron.Status.LastScheduleTime = new(metav1.Now())
		b.cronJobs.add(cron)
		if found := b.View(ui.Query{Search: "vacuum"}).Requests; len(found) != 1 || !strings.HasSuffix(found[0].State, want) {
			t.Errorf("with the lock %s, it finds %+v", lock, found)
		}
	}
}
