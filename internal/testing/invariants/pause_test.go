package invariants

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The checker accepts beside a pause only Jobs that name it, in their order, and only one Exclusive Job at a time.
func TestChecker_JobDuringPause(t *testing.T) {
	naming := func(v Version, id string) Version {
		v.Object.(*batchv1.Job).Annotations[v1alpha1.DuringPauseAnnotation] = id
		return v
	}
	hold := func(job string) v1alpha1.Hold {
		h := holdBy(job, 11, v1alpha1.Exclusive)
		h.Ref.Kind = "Job"
		return h
	}
	pause := holdBy("pause", 5, v1alpha1.Exclusive)
	pause.Ref.Kind = "LockClaim"
	pause.Ref.Name = "distlock-pause-l.fix"
	for name, c := range map[string]struct {
		holds []v1alpha1.Hold
		valid bool
	}{
		"the first Job that names it":  {holds: []v1alpha1.Hold{hold("first"), pause}, valid: true},
		"the second Job that names it": {holds: []v1alpha1.Hold{hold("second"), pause}},
		"both Jobs":                    {holds: []v1alpha1.Hold{hold("first"), hold("second"), pause}},
		"a Job that names no pause":    {holds: []v1alpha1.Hold{hold("plain"), pause}},
		"a Job that names another":     {holds: []v1alpha1.Hold{hold("other"), pause}},
	} {
		violations := Check([]Version{
			lockAt(5, 5, pause), jobAt(6, "plain", 1), naming(jobAt(7, "other", 2), "restore"),
			naming(jobAt(8, "first", 3), "fix"), naming(jobAt(9, "second", 4), "fix"), lockAt(12, 11, c.holds...),
		})
		if (len(violations) == 0) != c.valid {
			t.Errorf("%s: got %q", name, violations)
		}
	}
}
