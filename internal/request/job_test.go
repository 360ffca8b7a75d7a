package request

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A resumed Job waits from its resume, and has its priority until the controller gives it another position.
func TestFromJob_Resumed(t *testing.T) {
	created := time.Date(2026, time.January, 5, 14, 0, 0, 0, time.UTC)
	minute := func(n int) time.Time { return created.Add(time.Duration(n) * time.Minute) }
	for name, c := range map[string]struct {
		queued, resumed, since, position int // in minutes after the creation
		waitsSinceResume                 bool
	}{
		"resumed":                      {queued: 30, resumed: 30, since: 30, position: 20, waitsSinceResume: true},
		"then revoked":                 {queued: 40, resumed: 30, since: 40, position: 40},
		"then given an older position": {queued: -5, resumed: 30, since: 30, position: -5, waitsSinceResume: true},
		"a copy with such a position":  {queued: -5, resumed: -30, since: 0, position: -5},
	} {
		r := FromJob(&metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(created), Annotations: map[string]string{
			v1alpha1.AheadAnnotation:     "10m",
			v1alpha1.QueuedAtAnnotation:  minute(c.queued).Format(metav1.RFC3339Micro),
			v1alpha1.ResumedAtAnnotation: minute(c.resumed).Format(metav1.RFC3339Micro),
		}})
		if !r.WaitStart().Equal(minute(c.since)) || !r.Since.Add(-r.Ahead).Equal(minute(c.position)) || r.WaitsSinceResume() != c.waitsSinceResume {
			t.Errorf("%s: got %+v", name, r)
		}
	}
}
