package reconciler

import (
	"errors"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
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

// A decision is confirmed only by its own version of the lock, and then stays confirmed while a client writes the lock.
func TestConfirmUnchanged_OncePerDecision(t *testing.T) {
	live := newScriptedCluster(v1alpha1.DistLockSpec{})
	early, late := &decision{Stored: live.lock.DeepCopy()}, &decision{Stored: live.lock.DeepCopy()}
	fixture.Must(t, confirmUnchanged(t.Context(), live, early))
	live.lock.ResourceVersion = "101"
	if err := confirmUnchanged(t.Context(), live, early); err != nil {
		t.Errorf("the confirmed decision got %v", err)
	}
	for range 2 {
		if err := confirmUnchanged(t.Context(), live, late); !errors.Is(err, ErrStale) {
			t.Errorf("the outdated decision got %v, want ErrStale", err)
		}
	}
}

// A decision's own write confirms it. Otherwise the next write of a client could keep a revoked Job from being failed.
func TestConfirmUnchanged_AfterOwnWrite(t *testing.T) {
	live := newScriptedCluster(v1alpha1.DistLockSpec{})
	d := &decision{Stored: live.lock.DeepCopy(), Written: true}
	live.lock.ResourceVersion = "101"
	fixture.Must(t, confirmUnchanged(t.Context(), live, d))
}
