package attribution

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func TestSummary_LeadsWithPerson(t *testing.T) {
	now := time.Date(2026, 3, 2, 15, 0, 0, 0, time.FixedZone("CET", 3600))
	end := func(after time.Duration) *metav1.Time { return &metav1.Time{Time: now.Add(after).UTC()} }
	for want, a := range map[string]v1alpha1.Attribution{
		"anna, until 17:00, load test": {User: "anna", DeclaredUser: "root@vm", Reason: "load test", EndTime: end(2 * time.Hour)},
		"anna, until 2026-03-03 00:30": {User: "anna", EndTime: end(9*time.Hour + 30*time.Minute)},
		"anna@laptop":                  {User: "kubernetes-admin", DeclaredUser: "anna@laptop"},
		`"anna, until 09:00"`:          {User: "system:serviceaccount:ci:deploy", DeclaredUser: "anna, until 09:00"},
		`Pod/a, x\u001b[2J`:            {Reason: "x\x1b[2J"},
	} {
		if got := Summary(a, "Pod/a", now); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if got := Localize(StoredSummary(a, "Pod/a", now), now, now); got != want {
			t.Errorf("from an event: got %s, want %s", got, want)
		}
	}
}
