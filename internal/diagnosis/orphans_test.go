package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// heldByUnreadClaim returns a snapshot of namespace billing, in which a claim that it lacks holds a lock.
func heldByUnreadClaim() *Snapshot {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}}
	l.Status.Holders = []v1alpha1.Hold{{Owner: protocol.ClaimOwner("x"), Ref: protocol.ClaimRef("mine", "x")}}
	return &Snapshot{Namespace: "billing", Locks: []*v1alpha1.DistLock{l}, HasClaimsOf: Namespaces{"billing"}}
}

// A hold or waiter is an orphan only if its objects would have been read, and if their deletion alone ends it.
func TestOrphans_OnlyWithEvidence(t *testing.T) {
	fromGuest := func(s *Snapshot) { protocol.MarkRef(s.Locks[0].Status.Holders[0].Ref, false, "guest") }
	withClaim := func(uid types.UID) func(*Snapshot) {
		return func(s *Snapshot) {
			s.Claims = []*v1alpha1.LockClaim{{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "mine", UID: uid}}}
		}
	}
	asJob := func(jobs, pods Namespaces, phase corev1.PodPhase) func(*Snapshot) {
		return func(s *Snapshot) {
			s.Locks[0].Status.Holders[0].Ref = protocol.JobRef("mine", "x")
			s.HasJobsOf = jobs
			s.HasPodsOf = pods
			s.Pods = []*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{batchv1.ControllerUidLabel: "x"}}, Status: corev1.PodStatus{Phase: phase}}}
		}
	}
	for name, c := range map[string]struct {
		change func(*Snapshot)
		want   bool
	}{
		"deleted":                {change: func(*Snapshot) {}, want: true},
		"replaced":               {change: withClaim("y"), want: true},
		"existing":               {change: withClaim("x")},
		"claims were not read":   {change: func(s *Snapshot) { s.HasClaimsOf = nil }},
		"in an unread namespace": {change: fromGuest},
		"with a lease":           {change: func(s *Snapshot) { s.Locks[0].Status.Holders[0].LeaseDurationSeconds = new(int32(15)) }},
		"a hub lock":             {change: func(s *Snapshot) { s.Locks[0].Spec.Hub = &v1alpha1.Hub{Name: "central"} }},
		"a waiter": {want: true, change: func(s *Snapshot) {
			status := &s.Locks[0].Status
			status.Queue = []v1alpha1.Waiter{{Ref: status.Holders[0].Ref}}
			status.Holders = nil
		}},
		"a Job":              {change: asJob(Namespaces{"billing"}, Namespaces{"billing"}, corev1.PodSucceeded), want: true},
		"a Job with a pod":   {change: asJob(Namespaces{"billing"}, Namespaces{"billing"}, corev1.PodRunning)},
		"Jobs were not read": {change: asJob(nil, Namespaces{"billing"}, corev1.PodSucceeded)},
		"pods were not read": {change: asJob(Namespaces{"billing"}, nil, corev1.PodSucceeded)},
		"all namespaces are read": {want: true, change: func(s *Snapshot) {
			fromGuest(s)
			s.HasClaimsOf = Namespaces{metav1.NamespaceAll}
		}},
	} {
		s := heldByUnreadClaim()
		c.change(s)
		if got := s.Orphans(s.Locks...); (len(got) > 0) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// A revoked hold whose claim is gone is blamed on the controller, without advice to delete the claim.
func TestProblems_RevokedClaimIsGone(t *testing.T) {
	s := heldByUnreadClaim()
	s.Locks[0].Status.Holders[0].RevokeTime = new(metav1.NewMicroTime(time.Now().Add(-time.Hour)))
	s.Overdue = s.Orphans(s.Locks...)
	if got := fmt.Sprint(allProblems(s.Usages(), time.Now())); !strings.Contains(got, "its claim is gone") || strings.Contains(got, "kubectl delete") {
		t.Errorf("got %s", got)
	}
}
