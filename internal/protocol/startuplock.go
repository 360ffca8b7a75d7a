package protocol

// A startup lock limits how many pods start at a time. A pod's init container acquires it with a startup claim, and
// exits. Nothing in the pod can release the lock after that, so the controller deletes the claim when the pod is Ready,
// has terminated or is gone. This file decides when. A pod without a probe is Ready as soon as its containers run, so it
// keeps the lock until it stops, or until the claim's end time.

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// StartupPod is an observer's knowledge of the pod of a startup claim. With the zero value, the claim continues.
type StartupPod struct {
	// Ready means that one status shows both that the pod is Ready and that the run of the init container has succeeded.
	Ready bool
	// ReadyTooEarly is set instead of Ready if that does not show that the pod has finished its start.
	ReadyTooEarly bool
	// Stopped means that the pod has terminated, and that none of its containers is running.
	Stopped bool
	// CrashLooping means that one status shows both that the run of the init container has succeeded and that a container keeps exiting.
	CrashLooping bool
	// Blocked means the same for an image or configuration error. Every status has shown one for the last BlockedFor.
	Blocked    bool
	BlockedFor time.Duration
	// Deleted means that its deletion has begun. Gone means that it has left the API, GoneFor ago.
	Deleted, Gone bool
	GoneFor       time.Duration
	// GracePeriod is its termination grace period, or zero if the pod was never observed.
	GracePeriod time.Duration
}

// StartupEnd is why a startup claim ends before its end time.
type StartupEnd string

// The values of StartupEnd, which the history stores.
const (
	PodReady      StartupEnd = "PodReady"
	PodTerminated StartupEnd = "PodTerminated"
	PodDeleted    StartupEnd = "PodDeleted"
	StartFailed   StartupEnd = "StartFailed" // see PlanStartupYields
)

const (
	// defaultGracePeriod is the default of a pod's terminationGracePeriodSeconds.
	defaultGracePeriod = 30 * time.Second
	// killTime is how long a kubelet may take to notice a deletion, and to kill a container after its grace period.
	killTime = 5 * time.Second
)

// EndOfStartup decides whether a startup claim ends. If it continues, the result includes the time until its next
// deadline, or zero. Delete the claim only if it is unchanged: a grant or a new run invalidates the decision.
//
// No kubelet reports on a pod that was deleted by force, so its containers get their grace period to stop.
func EndOfStartup(c *v1alpha1.LockClaim, pod StartupPod) (StartupEnd, time.Duration) {
	mayHaveStarted := c.Status.FencingToken != 0 && !lockclaim.IsInterrupted(c)
	nothingRuns := pod.Stopped || !mayHaveStarted
	switch {
	case pod.Ready:
		return PodReady, 0
	case pod.Deleted && nothingRuns:
		return PodDeleted, 0
	case pod.Stopped:
		return PodTerminated, 0
	case !pod.Gone:
		return "", 0
	}
	if left := max(pod.GracePeriod, defaultGracePeriod) + killTime - pod.GoneFor; left > 0 {
		return "", left
	}
	return PodDeleted, 0
}
