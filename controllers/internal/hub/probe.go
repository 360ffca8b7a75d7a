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
	"github.com/distlock-dev/distlock/internal/notfound"
)

// probeInterval is the period of health probes. On every third probe, the leader renews this cluster's Lease, without
// which the hub skips this cluster's waiters.
const probeInterval = 10 * time.Second

const (
	probeRetryInterval   = 300 * time.Millisecond // after a failed probe
	leaseRenewalInterval = 3 * probeInterval
)

// unreachableAfter is how long probes must fail before a hub counts as unreachable. It exceeds the request timeout, to
// tolerate short interruptions.
const unreachableAfter = 10 * time.Second

// Unreachable reports whether the hub has been unavailable for unreachableAfter.
func (h *Hub) Unreachable() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isFailing() && time.Since(h.since) >= unreachableAfter
}

func (h *Hub) isFailing() bool { return h.err != nil && !errors.Is(h.err, ErrConnecting) }

// setErr records the hub's availability. The caller holds the mutex.
func (h *Hub) setErr(trouble error) {
	if !h.isFailing() {
		h.since = time.Now()
	}
	h.err = trouble
}

// Err returns why the hub is unavailable, or nil.
func (h *Hub) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.explain(h.err)
}

// availableClaims returns the claim cache. If the hub is unavailable, it returns an error, and the lock is enqueued
// when the hub recovers.
func (h *Hub) availableClaims(lock types.NamespacedName) (client.Reader, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	why := h.err
	if why == nil && !h.claims.synced() {
		why = ErrConnecting
	}
	if why != nil {
		h.pending.Insert(lock)
	}
	return h.claims, h.explain(why)
}

// probeLoop probes the hub, more often while it is unavailable or its claims are not synced.
func (h *Hub) probeLoop(ctx context.Context) {
	for ctx.Err() == nil {
		pause := h.Probe(ctx)
		select {
		case <-time.After(wait.Jitter(pause, 0.2)):
		case <-h.timedOut: // no lock of this hub is granted until a probe succeeds
			<-time.After(wait.Jitter(probeRetryInterval, 0.2))
		case <-ctx.Done():
		}
	}
}

// Probe checks once whether the hub responds, and returns the time until the next check.
func (h *Hub) Probe(ctx context.Context) time.Duration {
	asked, cancel := context.WithTimeout(ctx, requestTimeout)
	err := h.renewLease(asked)
	cancel()
	if before := h.Err(); err == nil && before != nil && !errors.Is(before, ErrConnecting) {
		err = h.watch(ctx) // the hub has recovered
	}
	synced, waiting := h.recordProbe(err)
	for _, lock := range waiting {
		h.wake(ctx, lock)
	}
	if err != nil || !synced {
		return probeRetryInterval
	}
	return probeInterval
}

// recordProbe records a probe's result. It returns whether the claims are synced, and the locks to enqueue.
func (h *Hub) recordProbe(trouble error) (synced bool, waiting []types.NamespacedName) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setErr(trouble)
	synced = h.claims.synced()
	if synced && trouble == nil {
		waiting = slices.SortedFunc(maps.Keys(h.pending), queue.CompareLocks)
		h.pending.Clear()
	}
	return synced, waiting
}

// renewLease reads this cluster's Lease at the hub, and renews it on the leader. It fails if another cluster owns the
// Lease, because the two would delete each other's claims.
func (h *Hub) renewLease(ctx context.Context) error {
	identity, err := h.member.identity(ctx)
	if err != nil {
		return err
	}
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: h.Namespace, Name: v1alpha1.MemberLease}}
	err = h.client.Get(ctx, client.ObjectKeyFromObject(lease), lease)
	missing := notfound.IsObject(err)
	if err != nil && !missing {
		return err
	}
	if holder := ptr.Deref(lease.Spec.HolderIdentity, identity); holder != identity {
		return fmt.Errorf("%w uses namespace %s at the hub: create one kubeconfig per cluster with kubectl distlock fleet join; if the other cluster and its workloads are gone, delete Lease %s", errSharedKubeconfig, h.Namespace, lease.Name)
	}
	if !missing && (!h.member.leads() || time.Since(ptr.Deref(lease.Spec.RenewTime, metav1.MicroTime{}).Time).Abs() < leaseRenewalInterval) {
		return nil
	}
	lease.Labels = map[string]string{v1alpha1.MemberLabel: "true"}
	lease.Spec = coordinationv1.LeaseSpec{HolderIdentity: &identity, RenewTime: new(metav1.NowMicro()), LeaseDurationSeconds: new(int32(2 * leaseRenewalInterval / time.Second))}
	if missing {
		err = h.client.Create(ctx, lease)
	} else {
		err = h.client.Update(ctx, lease)
	}
	if apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) {
		return ErrConnecting // it is read again
	}
	return err
}
