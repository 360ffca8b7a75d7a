package reconciler

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// An acquisition is retried if one of its locks has changed or is gone. That is no failure, which would raise an alert.
func TestMultiLockCommit_LockHasChanged(t *testing.T) {
	locks := schema.GroupResource{Group: v1alpha1.GroupVersion.Group, Resource: "distlocks"}
	for name, writeErr := range map[string]error{
		"changed": apierrors.NewConflict(locks, "ledger", nil),
		"deleted": apierrors.NewNotFound(locks, "ledger"),
	} {
		a := newJobCluster()
		a.arrive("work", time.Minute)
		a.writeErr = writeErr
		read := lockSet{Objects: []*v1alpha1.DistLock{a.lock}, States: make([]protocol.State, 1)}
		granted := protocol.State{Status: v1alpha1.DistLockStatus{FencingToken: 7}}
		d := &decision{}
		d.MultiLocks = map[types.UID]MultiLock{"work": {Requester: objects.Job{Job: a.jobs["work"]}, lockSet: read}}
		d.Effects.MultiLocks = []protocol.MultiLockPlan{{Ref: protocol.JobRef("work", "work"), Next: []protocol.State{granted}}}
		if retryAfter, err := a.reconciler.multiLockPlans.commit(t.Context(), d); err != nil || retryAfter != staleRetryDelay {
			t.Errorf("%s: the retry is after %s, with error %v; want %s", name, retryAfter, err, staleRetryDelay)
		}
	}
}
