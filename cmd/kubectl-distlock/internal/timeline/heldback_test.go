package timeline

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The answer about a Job that is still held back says so, and that about a deleted one says that it was.
func TestExplain_HeldBackJob(t *testing.T) {
	stopped := job("import", 0, 5, 0, 0)
	stopped.Annotations[v1alpha1.RejectedAnnotation] = v1alpha1.HeldBackPrefix + "anna: wrong input"
	hold := pastHold("Job/import", v1alpha1.TurnRevoked, 2, 5, 10)
	hold.Outcome = v1alpha1.OutcomeHeldBack
	history := &v1alpha1.LockHistory{RecordedSince: at(-9000), RecordedUntil: at(60), FencingToken: 2, Turns: []v1alpha1.PastTurn{hold}}
	for want, jobs := range map[string][]batchv1.Job{
		"for 5m (held back). It is now held back by anna: wrong input.":      {stopped},
		"for 5m (held back). It was held back after its hold from 00:05:00.": nil,
	} {
		part, _ := build(inputs{Lock: lock(2), Jobs: jobs, History: history}, start, at(100).Time).Explain("import")
		if !strings.HasSuffix(part.Answer, want) {
			t.Errorf("want %q at the end of: %s", want, part.Answer)
		}
	}
}
