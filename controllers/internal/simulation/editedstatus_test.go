package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// writeHold adds an Exclusive hold to the lock "a", as a user who edits its status would.
func (c *cluster) writeHold(ref *v1alpha1.ObjectRef) {
	c.editStatus("a", func(s protocol.State) protocol.State {
		s.Status.FencingToken = 1
		s.Status.Holders = []v1alpha1.Hold{{
			Owner: protocol.JobOwner(ref.Name, ref.UID), Mode: v1alpha1.Exclusive, FencingToken: 1, Ref: ref, AcquireTime: metav1.NowMicro(),
		}}
		return s
	})
}

// writeWaiter replaces the stored queue of the lock "a" with one Job.
func (c *cluster) writeWaiter(ref *v1alpha1.ObjectRef) {
	c.editStatus("a", func(s protocol.State) protocol.State {
		s.Status.Queue = []v1alpha1.Waiter{protocol.NewWaiter(s.Spec, protocol.JobOwner(ref.Name, ref.UID), nil, nil, nil, ref)}
		return s
	})
}

// A reference that no request to the API server can look up does not block the lock.
func TestEditedStatus_MalformedReference(t *testing.T) {
	t.Parallel()
	for name, ref := range map[string]*v1alpha1.ObjectRef{
		"no UID":            protocol.JobRef("ghost", ""),
		"invalid UID":       protocol.JobRef("ghost", "not a label"),
		"invalid namespace": protocol.MarkRef(protocol.JobRef("ghost", "ghost"), false, "No.Namespace"),
	} {
		t.Run(name, func(t *testing.T) {
			for _, write := range []func(*cluster, *v1alpha1.ObjectRef){(*cluster).writeHold, (*cluster).writeWaiter} {
				withOneReplica(t, func(w *world) {
					w.withLocks(spec{}, "a")
					w.intercept = func(_ *connection, op operation) error {
						if op.kind == "Job" || op.kind == "Pod" {
							return apierrors.NewBadRequest("malformed request")
						}
						return nil
					}
					write(w.local, ref)
					w.local.start(request{kind: claim, locks: "a"})
				})
			}
		})
	}
}

// A hold that names a Job of someone else neither blocks the lock while that Job is running, nor changes the Job.
func TestEditedStatus_HoldOfUnrelatedJob(t *testing.T) {
	t.Parallel()
	for name, header := range map[string]metav1.ObjectMeta{
		"not gated":         {Namespace: lockNamespace, Name: "other"},
		"another namespace": {Namespace: guestNamespace, Name: "other", Labels: map[string]string{v1alpha1.GatedLabel: "true"}},
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{}, "a")
				other := must(w.local.create("user", &batchv1.Job{ObjectMeta: header, Status: batchv1.JobStatus{StartTime: new(metav1.Now())}}))
				ref := protocol.JobRef(other.GetName(), other.GetUID())
				if header.Namespace != lockNamespace {
					ref = protocol.MarkRef(ref, false, header.Namespace)
				}
				w.local.writeHold(ref)
				w.local.start(request{kind: claim, locks: "a"})
				w.within(0, "the Job is unchanged", func() bool { return latest(w.local, other) == other })
			})
		})
	}
}

// A Job that is waiting for another lock can't take this one through its stored queue. It does not inherit the hold of
// an earlier Job with its name either.
func TestEditedStatus_JobOfAnotherLock(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*cluster, client.Object){
		"queued":    func(c *cluster, o client.Object) { c.writeWaiter(protocol.JobRef(o.GetName(), o.GetUID())) },
		"recreated": func(c *cluster, o client.Object) { c.writeHold(protocol.JobRef(o.GetName(), "earlier")) },
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{}, "a", "b")
				w.local.start(request{kind: claim, locks: "b", duration: time.Hour})
				other := w.local.queue(request{kind: job, locks: "b"})
				write(w.local, other.object)
				waiter := w.local.submit(request{kind: claim, locks: "a"})
				w.within(2*protocol.PodCreationGrace, "the claim is granted", waiter.started)
			})
		})
	}
}
