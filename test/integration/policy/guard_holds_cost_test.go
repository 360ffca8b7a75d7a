package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A handover at the documented maximums stays within the CEL cost budget.
func TestGuardHolds_HandoverWithinCELBudget(t *testing.T) {
	ns := guardedNamespace(t)
	pod := newCaller(t, ns, strings.Repeat("p", 253), holder)
	lock := newLock(ns, "devices")
	lock.Spec.Remember = 100
	for i := range v1alpha1.MaxHolders {
		lock.Spec.Slots = append(lock.Spec.Slots, fmt.Sprintf("%063d", i))
	}
	fixture.Must(t, admin.Create(t.Context(), lock))
	request := func(i int) v1alpha1.Waiter {
		w := pod.request(v1alpha1.Shared)
		w.Owner += fmt.Sprintf("%0*d", 320-len(w.Owner), i)
		return w
	}
	grant := func(from, to int) { // in one write, and so with one token
		state, err := protocol.StateOf(lock)
		fixture.Must(t, err)
		for i := from; i < to; i++ {
			state, err = state.Grant(request(i), time.Now())
			fixture.Must(t, err)
		}
		lock.Status = state.Status
	}
	grant(0, v1alpha1.MaxHolders)
	for i := range v1alpha1.MaxQueue {
		lock.Status.Queue = append(lock.Status.Queue, request(v1alpha1.MaxHolders+i))
	}
	for i := range 100 {
		lock.Status.Done = append(lock.Status.Done, fmt.Sprintf("%0100d", i), fmt.Sprintf("%0100d@1700000000", i))
	}
	fixture.Must(t, admin.Status().Update(t.Context(), lock))

	lock.Status.Holders, lock.Status.Slots, lock.Status.Queue = lock.Status.Holders[v1alpha1.MaxQueue:], lock.Status.Slots[v1alpha1.MaxQueue:], nil
	lock.Status.Done = append(slices.Delete(lock.Status.Done, 0, 1), "latest")
	grant(v1alpha1.MaxHolders, v1alpha1.MaxHolders+v1alpha1.MaxQueue)
	fixture.Must(t, pod.Status().Update(t.Context(), lock, client.DryRunAll))
}
