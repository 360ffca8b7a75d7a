package podrunner

import (
	"slices"
	"time"

	"k8s.io/utils/ptr"
)

// onlySidecarsLeft reports whether every container has ended that is no sidecar.
func (w *worker) onlySidecarsLeft() bool {
	return !slices.ContainsFunc(w.containers, func(c *container) bool { return !c.sidecar && !c.ended() })
}

// askSidecars asks the sidecars to end if only they are left. If the pod is not being deleted,
// their grace period begins now.
func (w *worker) askSidecars() {
	if w.othersOver || !w.onlySidecarsLeft() {
		return
	}
	w.othersOver = true
	for _, c := range w.containers {
		switch {
		case !c.sidecar || c.ended():
		case !c.started():
			c.end(exitTerminated, "Error", "")
		case c.running():
			_ = c.child.Terminate()
			if w.asked.IsZero() {
				w.kill.Reset(time.Duration(ptr.Deref(w.pod().Spec.TerminationGracePeriodSeconds, 30)) * time.Second)
			}
		}
	}
}
