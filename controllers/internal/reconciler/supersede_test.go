package reconciler

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A Job that was deleted or has left its group supersedes nothing, although the index does not know that yet.
func TestSupersede_NewestHasLeftGroup(t *testing.T) {
	for name, leave := range map[string]func(*jobCluster){
		"deleted": func(a *jobCluster) { delete(a.jobs, "newer") },
		"edited":  func(a *jobCluster) { a.jobs["newer"].Annotations[v1alpha1.SupersedeAnnotation] = "backup" },
	} {
		t.Run(name, func(t *testing.T) {
			a := newJobCluster()
			a.arrive("older", time.Minute, v1alpha1.SupersedeAnnotation, "deploy")
			a.arrive("newer", time.Second, v1alpha1.SupersedeAnnotation, "deploy")
			leave(a)
			a.wantGranted(t, "older")
		})
	}
}
