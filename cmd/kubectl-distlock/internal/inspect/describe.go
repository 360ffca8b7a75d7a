package inspect

// This file has the parts of a lock's description that describe and the web UI share.

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Usages reads everything that describes some locks of one namespace.
func (c Client) Usages(ctx context.Context, locks ...*v1alpha1.DistLock) (diagnosis.Usages, error) {
	s := &diagnosis.Snapshot{Locks: locks, Namespace: locks[0].Namespace}
	if err := c.AddUsers(ctx, s); err != nil {
		return nil, err
	}
	c.AddGoneClaims(ctx, s)
	c.AddKeptLocks(ctx, s)
	c.TryAddPods(ctx, s)
	return s.Usages(), nil
}

// Findings returns the problems and warnings in the description of a lock.
func Findings(u *diagnosis.Usage, r Report) []diagnosis.Problem {
	return slices.Concat(r.Problems, u.Warnings(), u.HoldersOfParent())
}

// IsBusyKey reports whether a lock is a key of a parent, and has a holder or a waiter.
func IsBusyKey(parent, l *v1alpha1.DistLock) bool {
	isKey := l.Namespace == parent.Namespace && protocol.ParentRef(l) != nil && protocol.ParentOf(l.Name) == parent.Name
	return isKey && len(l.Status.Holders)+len(l.Status.Queue) > 0
}

// NotableKeys reads the busy keys of a parent, and its keys without an owner, in one list.
func (c Client) NotableKeys(ctx context.Context, parent *v1alpha1.DistLock) (busy, detached []*v1alpha1.DistLock, err error) {
	isNotable := func(o metav1.Object) bool {
		l := o.(*v1alpha1.DistLock)
		return IsBusyKey(parent, l) || protocol.IsDetachedKey(l, parent)
	}
	keys, err := List[*v1alpha1.DistLock](ctx, c, &v1alpha1.DistLockList{}, isNotable, client.InNamespace(parent.Namespace))
	for _, l := range keys {
		if IsBusyKey(parent, l) {
			busy = append(busy, l)
		} else {
			detached = append(detached, l)
		}
	}
	return busy, detached, err
}

// QueueTitle counts the rows of a lock's queue, such as "2 waiting".
func QueueTitle(u *diagnosis.Usage, rows []diagnosis.Waiter) string {
	waiters := slices.DeleteFunc(slices.Clone(rows), func(w diagnosis.Waiter) bool { return u.IsPause(w.Waiter) })
	if len(waiters) < len(rows) {
		return fmt.Sprintf("%d waiting, and a pending pause", len(waiters))
	}
	return fmt.Sprintf("%d waiting", len(waiters))
}
