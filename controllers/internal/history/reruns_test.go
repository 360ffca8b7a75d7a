package history

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A repeated write adds no rerun. The history keeps the latest ones, until they are too old.
func TestAddReruns_Limits(t *testing.T) {
	h := &v1alpha1.LockHistory{}
	const count = maxReruns + 3
	for minute := range count {
		at := metav1.NewTime(atMinute(minute))
		b := &batch{reruns: []v1alpha1.PastRerun{{CronJob: "poll", Holder: fmt.Sprint("Job/rerun-", minute), Scheduled: at, Ended: &at}}}
		if !b.addRerunsTo(h, at.Time) || b.addRerunsTo(h, at.Time) {
			t.Fatalf("rerun %d was not added exactly once", minute)
		}
	}
	if len(h.Reruns) != maxReruns || h.Reruns[0].Holder != "Job/rerun-3" {
		t.Errorf("the reruns are %+v", h.Reruns)
	}
	(&batch{}).addRerunsTo(h, atMinute(count-1).Add(maxAge-time.Second))
	if len(h.Reruns) != 1 {
		t.Errorf("a week later, the reruns are %+v", h.Reruns)
	}
}
