package protocol_test

import (
	"testing"
	"time"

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
		"a Job is resumed only once for a hold":          !job{Pods: protocol.StoppedUntilResumed, Token: "7"}.CanResume(hold),
		"a finished Job does not contradict its hold":    !job{Finished: true}.OutOfSync(hold),
		"a revocation does not change a decided outcome": job{Decided: true}.DefersStop(time.Hour),
	} {
		if !holds {
			t.Errorf("violated: %s", rule)
		}
	}
}
