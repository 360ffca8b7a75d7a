package history

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A repeated write adds no pause, and none becomes a hold. The history keeps the latest ones, until they are too old.
func TestAddPauses_Limits(t *testing.T) {
	h := &v1alpha1.LockHistory{}
	const count = maxPauses + 3
	for minute := range count {
		at := metav1.NewTime(atMinute(minute))
		pause := v1alpha1.PastPause{Claim: fmt.Sprint("LockClaim/pause-", minute), Since: at, Until: at}
		b := (&batch{}).concat(&batch{pauses: []v1alpha1.PastPause{pause}})
		if !b.addPausesTo(h, at.Time) || b.addPausesTo(h, at.Time) {
			t.Fatalf("pause %d was not added exactly once", minute)
		}
	}
	if len(h.Pauses) != maxPauses || h.Pauses[0].Claim != "LockClaim/pause-3" || len(h.Turns) > 0 {
		t.Errorf("the history is %+v", h)
	}
	(&batch{}).addPausesTo(h, atMinute(count-1).Add(maxAge-time.Second))
	if len(h.Pauses) != 1 {
		t.Errorf("a week later, the pauses are %+v", h.Pauses)
	}
}

// A script that pauses a lock each night uses the same claim name. The history has each of its pauses.
func TestAddPauses_SameIDAgain(t *testing.T) {
	h := &v1alpha1.LockHistory{}
	for _, minute := range []int{0, 24 * 60} {
		pause := v1alpha1.PastPause{Claim: "LockClaim/pause-backup", Since: metav1.NewTime(atMinute(minute)), Until: metav1.NewTime(atMinute(minute + 5))}
		(&batch{pauses: []v1alpha1.PastPause{pause}}).addPausesTo(h, pause.Until.Time)
	}
	if len(h.Pauses) != 2 {
		t.Errorf("the pauses are %+v, want both", h.Pauses)
	}
}
