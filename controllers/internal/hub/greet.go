package hub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
)

// greetEvery is how often a replica looks whether the hub answers. Every third time, the leader renews
// this cluster's Lease there, without which the hub passes over this cluster's waiters.
const greetEvery = 10 * time.Second

const (
	greetAgain      = 300 * time.Millisecond // if the hub has not answered
	renewLeaseEvery = 3 * greetEvery
)

// awayAfter is how long a hub may not answer before it counts as away. Requests are given up sooner, and a
// machine that stands still for a moment makes them late, too.
const awayAfter = 10 * time.Second

// IsAway reports whether the hub can't be asked, and not just for a moment.
func (h *Hub) IsAway() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isInTrouble() && time.Since(h.since) >= awayAfter
}

func (h *Hub) isInTrouble() bool { return h.trouble != nil && !errors.Is(h.trouble, ErrNew) }

// setTrouble notes whether the hub can be asked. The caller holds the mutex.
func (h *Hub) setTrouble(trouble error) {
	if !h.isInTrouble() {
		h.since = time.Now()
	}
	h.trouble = trouble
}

// Trouble returns why the hub can't be asked, or nil.
func (h *Hub) Trouble() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.explain(h.trouble)
}

// askable returns the claims, or why the hub can't be asked for a lock. Then the lock is woken when it can.
func (h *Hub) askable(lock types.NamespacedName) (client.Reader, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	why := h.trouble
	if why == nil && !h.claims.synced() {
		why = ErrNew
	}
	if why != nil {
		h.asked.Insert(lock)
	}
	return h.claims, h.explain(why)
}

// greet finds out whether the hub answers. While it does not, and until its claims are known, greet looks
// more often.
func (h *Hub) greet(ctx context.Context) {
	for ctx.Err() == nil {
		pause := h.Probe(ctx)
		select {
		case <-time.After(wait.Jitter(pause, 0.2)):
		case <-h.silent: // until greet has an answer, nobody here is granted a lock of this hub
			<-time.After(wait.Jitter(greetAgain, 0.2))
		case <-ctx.Done():
		}
	}
}

// Probe checks once whether the hub responds, and returns the time until the next check.
func (h *Hub) Probe(ctx context.Context) time.Duration {
	asked, cancel := context.WithTimeout(ctx, requestTimeout)
	err := h.renewLease(asked)
	cancel()
	if before := h.Trouble(); err == nil && before != nil && !errors.Is(before, ErrNew) {
		err = h.watch(ctx) // it was away
	}
	synced, waiting := h.note(err)
	for _, lock := range waiting {
		h.wake(ctx, lock)
	}
	if err != nil || !synced {
		return greetAgain
	}
	return greetEvery
}

// note notes whether the hub answers. It returns whether the claims are known, and the locks that can be
// asked for now.
func (h *Hub) note(trouble error) (synced bool, waiting []types.NamespacedName) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setTrouble(trouble)
	if synced = h.claims.synced(); synced && trouble == nil {
		waiting = slices.SortedFunc(maps.Keys(h.asked), queue.CompareLocks)
		h.asked.Clear()
	}
	return synced, waiting
}

// renewLease reads this cluster's Lease at the hub and, as the leader, renews it. It fails if the Lease is
// that of another cluster: the two would take each other's claims for their own, and delete them.
func (h *Hub) renewLease(ctx context.Context) error {
	identity, err := h.own.identity(ctx)
	if err != nil {
		return err
	}
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: h.Namespace, Name: v1alpha1.MemberLease}}
	err = h.client.Get(ctx, client.ObjectKeyFromObject(lease), lease)
	missing := apierrors.IsNotFound(err)
	if err != nil && !missing {
		return err
	}
	if holder := ptr.Deref(lease.Spec.HolderIdentity, identity); holder != identity {
		return fmt.Errorf("%w uses namespace %s at the hub: create one kubeconfig per cluster with kubectl distlock fleet join; if the other cluster and its workloads are gone, delete Lease %s", errOther, h.Namespace, lease.Name)
	}
	if !missing && (!h.own.leads() || time.Since(ptr.Deref(lease.Spec.RenewTime, metav1.MicroTime{}).Time).Abs() < renewLeaseEvery) {
		return nil
	}
	lease.Labels = map[string]string{v1alpha1.MemberLabel: "true"}
	lease.Spec = coordinationv1.LeaseSpec{HolderIdentity: &identity, RenewTime: new(metav1.NowMicro()), LeaseDurationSeconds: new(int32(2 * renewLeaseEvery / time.Second))}
	if missing {
		err = h.client.Create(ctx, lease)
	} else {
		err = h.client.Update(ctx, lease)
	}
	if apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) {
		return ErrNew // it is read again
	}
	return err
}
