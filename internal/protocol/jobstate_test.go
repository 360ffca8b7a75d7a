package protocol_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each conclusion about a Job requires all of its evidence.
func TestJobState_Conclusions(t *testing.T) {
	type job = protocol.JobState
	hold := v1alpha1.Hold{FencingToken: 7}
	for rule, holds := range map[string]bool{
		"a finished Job gets no pod":                     !job{Finished: true}.MayRun(),
		"a Job may run until it has stopped":             job{Suspended: true}.MayRun(),
		"a deleted Job cannot start":                     !job{Deleted: true}.CanStart(),
		"a Job that cannot finish needs an update":       !job{Stopped: true, NeedsStartTime: true}.IsAtRest(),
		"a success under the lock is recorded":           job{Once: "w", Succeeded: true, WasGranted: true}.SucceededWork() == "w",
		"a success without the lock is not recorded":     job{Once: "w", Succeeded: true}.SucceededWork() == "",
		"a stopped Job can be resumed":                   job{Pods: protocol.StoppedUntilResumed}.CanResume(hold),
		"a Job that has not stopped is not resumed":      !job{Pods: protocol.MayStartPods}.CanResume(hold),
		"a held-back Job is not resumed":                 !job{Pods: protocol.StoppedUntilResumed, HeldBack: true}.CanResume(hold),
		"nor is one that has yet to rejoin":              !job{Pods: protocol.StoppedUntilResumed, Rejoins: true}.CanResume(hold),
		"a Job is resumed only once for a hold":          !job{Pods: protocol.StoppedUntilResumed, Token: "7"}.CanResume(hold),
		"a finished Job does not contradict its hold":    !job{Finished: true}.OutOfSync(hold),
		"a revocation does not change a decided outcome": job{Decided: true}.DefersStop(time.Hour),
	} {
		if !holds {
			t.Errorf("violated: %s", rule)
		}
	}
}

// Stopping a Job discards a success that has not been counted, and the work runs again. A revocation waits for the
// count, but not indefinitely.
func TestDefersStop_UncountedSuccess(t *testing.T) {
	stoppingSidecar := protocol.JobState{Counting: true, Completing: true, StopsWithin: 30 * time.Second}
	for name, c := range map[string]struct {
		job        protocol.JobState
		revokedFor time.Duration
		want       bool
	}{
		"one of several pods":           {job: protocol.JobState{Counting: true}, revokedFor: time.Second, want: true},
		"one pod after another":         {job: protocol.JobState{Counting: true}, revokedFor: time.Minute},
		"the last pod stops a sidecar":  {job: stoppingSidecar, revokedFor: 20 * time.Second, want: true},
		"the last pod does not respond": {job: stoppingSidecar, revokedFor: time.Minute},
	} {
		if got := c.job.DefersStop(c.revokedFor); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// A revocation interrupts a run only if the Job was resumed for that hold, or if the hold covers the pods of a lost one. Otherwise a
// Job without retries would fail for a run that was interrupted earlier, or that never had the lock.
func TestJobState_EndsRunWith(t *testing.T) {
	now := metav1.NowMicro()
	ordinary := v1alpha1.Hold{FencingToken: 7, AcquireTime: now}
	covering := v1alpha1.Hold{FencingToken: 7, AcquireTime: now, RevokeTime: &now}
	for name, c := range map[string]struct {
		job  protocol.JobState
		hold v1alpha1.Hold
		want bool
	}{
		"resumed for it":         {job: protocol.JobState{Token: "7"}, hold: ordinary, want: true},
		"resumed for an earlier": {job: protocol.JobState{Token: "5"}, hold: ordinary},
		"has lost its hold":      {job: protocol.JobState{Token: "5"}, hold: covering, want: true},
		"requeued since":         {job: protocol.JobState{Token: "5", RevokedToken: 5}, hold: covering},
		"has never had a hold":   {hold: covering},
	} {
		if got := c.job.EndsRunWith(c.hold); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
