package reconciler

import (
	"errors"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A hold from the cache takes effect only if a live read shows it unchanged.
func TestConfirmHold_LockHasChanged(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1alpha1.DistLock)
		want   error
	}{
		"unchanged":     {change: func(*v1alpha1.DistLock) {}},
		"recreated":     {change: func(l *v1alpha1.DistLock) { l.UID = "other" }, want: ErrStale},
		"released":      {change: func(l *v1alpha1.DistLock) { l.Status.Holders = nil }, want: ErrStale},
		"granted again": {change: func(l *v1alpha1.DistLock) { l.Status.Holders[0].FencingToken++ }, want: ErrStale},
		"revoked":       {change: func(l *v1alpha1.DistLock) { l.Status.Holders[0].RevokeTime = new(metav1.NowMicro()) }, want: ErrStale},
	} {
		hold := v1alpha1.Hold{Owner: "first", FencingToken: 7}
		live := newScriptedCluster(v1alpha1.DistLockSpec{})
		live.lock.Status.Holders = []v1alpha1.Hold{hold}
		d := &decision{Stored: live.lock.DeepCopy()}
		d.Lock = d.Stored
		c.change(live.lock)
		if _, err := confirmHold(t.Context(), live, nil, d, hold); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
