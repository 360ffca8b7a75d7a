package main

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// claim creates a LockClaim without a lease, and waits until it is granted or gives up.
func (w *clientAPIs) claim(ctx context.Context, r request) (hold, error) {
	return w.claimAs(ctx, r, v1alpha1.LockClaimSpec{WaitTimeoutSeconds: new(int32(shortTimeout / time.Second))})
}

// claimIfFree is like claim, but does not wait for a held lock.
func (w *clientAPIs) claimIfFree(ctx context.Context, r request) (hold, error) {
	return w.claimAs(ctx, r, v1alpha1.LockClaimSpec{IfHeld: v1alpha1.SkipIfHeld})
}

func (w *clientAPIs) claimAs(ctx context.Context, r request, spec v1alpha1.LockClaimSpec) (hold, error) {
	mode := v1alpha1.Exclusive
	spec.LockName, spec.Mode = r.lock, &mode
	c := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: w.namespace, Name: r.name, Labels: map[string]string{history.WorkerLabel: w.name}},
		Spec:       spec,
	}
	if r.permits > 0 {
		mode, c.Spec.Permits = v1alpha1.Shared, new(int32(r.permits)) //nolint:gosec // a few
	}
	if history.IsMultiLock(r.lock) {
		c.Spec.Permits = nil // these go with one lock only
	}
	if ahead := history.Ahead(r.lock); ahead > 0 {
		c.Spec.AheadSeconds = new(int32(ahead / time.Second)) //nolint:gosec // minutes
	}
	bounded, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	w.activeClaims.Store(c.Name, nil)
	h := boundHold{w, c}
	err := w.objects.Create(bounded, c)
	if err == nil {
		err = h.granted(bounded)
	}
	if err != nil {
		h.release(ctx, false)
		return nil, err
	}
	return h, nil
}

// sweep deletes this worker's unused claims, which remain after a kill or a creation that succeeded despite an error.
func (w *clientAPIs) sweep(ctx context.Context) {
	var there v1alpha1.LockClaimList
	if w.objects.List(ctx, &there, client.InNamespace(w.namespace), client.MatchingLabels{history.WorkerLabel: w.name}) != nil {
		return // the next call will do it
	}
	for i := range there.Items {
		if _, mine := w.activeClaims.Load(there.Items[i].Name); !mine {
			_ = w.objects.Delete(ctx, &there.Items[i])
		}
	}
}

// retryUntilSuccess retries until it succeeds, because a leftover claim would hold its lock forever.
func retryUntilSuccess(ctx context.Context, what func() error) error {
	for {
		err := client.IgnoreNotFound(what())
		if err == nil || !faults.Pause(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

// boundHold is the hold of a LockClaim. It lasts until the claim is deleted.
type boundHold struct {
	*clientAPIs
	claimed *v1alpha1.LockClaim
}

func (b boundHold) granted(ctx context.Context) error {
	for faults.Pause(ctx, 10*time.Millisecond) {
		w, err := b.objects.Watch(ctx, &v1alpha1.LockClaimList{}, client.InNamespace(b.namespace), client.MatchingFields{"metadata.name": b.claimed.Name})
		if err != nil {
			continue
		}
		for e := range w.ResultChan() {
			now, ok := e.Object.(*v1alpha1.LockClaim)
			if !ok || e.Type == watch.Deleted {
				continue
			}
			*b.claimed = *now
			c := meta.FindStatusCondition(now.Status.Conditions, v1alpha1.GrantedCondition) //nolint:forbidigo // it uses only the public API
			if c == nil || c.Status != metav1.ConditionTrue && c.Reason != v1alpha1.ReasonLockHeld && c.Reason != v1alpha1.ReasonWaitTimeout {
				continue
			}
			w.Stop()
			if c.Status != metav1.ConditionTrue {
				return errors.New(c.Message)
			}
			return nil
		}
	}
	return errors.Join(errors.New("not granted in time"), ctx.Err())
}

func (b boundHold) token() int64 { return b.claimed.Status.FencingToken }

func (b boundHold) slots() string { return b.claimed.Status.Slot }

func (b boundHold) validUntil() (until int64, ok bool) { return history.Now(), true }

func (b boundHold) release(ctx context.Context, _ bool) string {
	ctx = context.WithoutCancel(ctx)
	if err := retryUntilSuccess(ctx, func() error { return b.objects.Delete(ctx, b.claimed) }); err != nil {
		return err.Error()
	}
	b.activeClaims.Delete(b.claimed.Name)
	return ""
}
