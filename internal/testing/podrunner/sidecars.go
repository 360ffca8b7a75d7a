package podrunner

import (
	"slices"
	"time"

	"k8s.io/utils/ptr"
)

// onlySidecarsLeft reports whether all containers other than sidecars have ended.
func (w *worker) onlySidecarsLeft() bool {
	return !slices.ContainsFunc(w.containers, func(c *container) bool { return !c.sidecar && !c.ended() })
}

// signalSidecars signals the sidecars once only they are left. Unless the pod is being deleted, their grace period starts
// now.
func (w *worker) signalSidecars() {
	if w.sidecarsSignaled || !w.onlySidecarsLeft() {
		return
	}
	w.sidecarsSignaled = true
	for _, c := range w.containers {
		switch {
		case !c.sidecar || c.ended():
		case !c.started():
			c.end(exitTerminated, "Error", "")
		case c.running():
			_ = c.child.Terminate()
			if w.deletionSeenAt.IsZero() {
				w.kill.Reset(time.Duration(ptr.Deref(w.pod().Spec.TerminationGracePeriodSeconds, 30)) * time.Second)
			}
		}
	}
}
