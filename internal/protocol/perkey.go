package protocol

// A lock with spec.perKey is a parent. A request for the name PARENT.KEY causes a lock with that name to be created
// from the parent's spec. That is a per-key lock, or key for short. The controller deletes a key that has been idle for
// a while, and the next request creates it again. This file has the rules of that cycle. The parent itself is only a
// template. A hold on it would exclude none of its keys, so it is not granted (see ErrParent).
//
// Tokens must keep increasing across a deletion (rule: fencing). An ordinary token does so by itself (see nextToken),
// but a raised token, which exceeds the lock's resourceVersion, does not. The controller therefore saves a raised token
// in the parent before it deletes the key, and LockForKey makes the next key start above it. A creation cannot be
// conditional, so one race remains:
//
//  1. One writer reads the parent, and its creation of the key is delayed.
//  2. Another writer creates the key, which gets a raised token. The controller saves that token, and deletes the key.
//  3. The delayed creation is stored, without the saved token.
//
// The writer of a key's first grant therefore reads the parent live, and applies InheritToken in the same write. A
// client that cannot read the parent, or may not raise the key, leaves that grant to the controller.

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ParentOf returns the part of a lock name before the last dot, or "" if there is no dot.
func ParentOf(name string) string {
	return name[:max(strings.LastIndexByte(name, '.'), 0)]
}

// ParentKey is ParentOf for a name with its namespace. A parent is in the namespace of its keys.
func ParentKey(key types.NamespacedName) types.NamespacedName {
	return types.NamespacedName{Namespace: key.Namespace, Name: ParentOf(key.Name)}
}

// TestKeysAnnotation gives keys to a lock that is also granted itself, so that package locktest needs no setup for either
// use. The API server rejects this name, so no lock in a cluster has it.
const TestKeysAnnotation = "(allows keys)"

// LockForKey returns the per-key lock to create for a name, or nil unless the parent has spec.perKey. A misspelled name
// therefore never creates a lock.
//
// The parent stores the raised token of an earlier lock with this name (see TokenToKeep). A creation cannot be conditional,
// and can be stored after that token has changed. The key's first grant therefore needs InheritToken.
func LockForKey(parent *v1alpha1.DistLock, name string) *v1alpha1.DistLock {
	before, err := StateOf(parent)
	hasKeys := parent.Spec.PerKey || parent.Annotations[TestKeysAnnotation] != ""
	isParent := hasKeys && ParentOf(name) == parent.Name
	if err != nil || before.Deleted || !isParent {
		return nil
	}
	spec := *parent.Spec.DeepCopy()
	spec.PerKey = false
	if token := parent.Status.FencingToken; token > before.Version && spec.Hub == nil {
		spec.MinFencingToken = max(spec.MinFencingToken, token+1)
	}
	key := &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: parent.Namespace, Name: name, OwnerReferences: []metav1.OwnerReference{{
			APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Name: parent.Name, UID: parent.UID, Controller: new(true),
		}}},
		Spec: spec,
	}
	markAsCopy(key)
	return key
}

// ParentRef returns the parent of a per-key lock, or nil for a lock that a user has created or detached.
func ParentRef(l *v1alpha1.DistLock) *metav1.OwnerReference {
	owner := metav1.GetControllerOfNoCopy(l)
	if owner == nil || owner.Kind != "DistLock" || owner.Name != ParentOf(l.Name) {
		return nil
	}
	return owner
}

// IsDetachedKey reports whether a lock has the name of one of a parent's keys, but no owner. It follows nothing.
func IsDetachedKey(l, parent *v1alpha1.DistLock) bool {
	isNamedAsKey := l.Namespace == parent.Namespace && ParentOf(l.Name) == parent.Name
	return parent.Spec.PerKey && isNamedAsKey && ParentRef(l) == nil
}

// IsUnusedKey reports whether a lock is a per-key lock that has yet to issue its first token. A writer must apply
// InheritToken before it stores a grant or a queue in such a lock (rule: fencing).
func IsUnusedKey(l *v1alpha1.DistLock) bool {
	return l.Status.FencingToken == 0 && l.Spec.Hub == nil && ParentRef(l) != nil
}

// InheritToken returns the state of an unused key, raised to its parent's token unless its first token exceeds that anyway.
// A state that has a token is returned unchanged.
//
// parentToken must come from a live read that was sent after the key was observed. It is zero if the parent is gone. An
// earlier lock with the key's name saved its token before it was deleted, and so before this key was stored.
func (s State) InheritToken(parentToken int64) State {
	firstToken := max(s.Version, s.Spec.MinFencingToken)
	if s.Status.FencingToken != 0 || firstToken > parentToken {
		return s
	}
	return s.Raise(parentToken)
}

// IsIdle reports whether the lock can be deleted and recreated without loss: it has no holders,
// waiters, cooldown or run-once records.
func (s State) IsIdle() bool {
	exists := !s.Missing && !s.Deleted
	unused := len(s.Status.Holders) == 0 && len(s.Status.Queue) == 0
	nothingToKeep := s.Status.ClosedSeconds == 0 && len(s.Status.Done) == 0
	return exists && unused && nothingToKeep
}

// TokenToKeep returns the token that the parent must store, so that a recreated key starts above it. It returns zero
// if that is unnecessary.
func (s State) TokenToKeep() int64 {
	if s.Status.FencingToken <= s.Version || s.Spec.Hub != nil {
		return 0
	}
	return s.Status.FencingToken
}

// Raise returns the state with at least this fencing token. Current holders keep their tokens.
func (s State) Raise(token int64) State {
	if token <= s.Status.FencingToken {
		return s
	}
	next := s.clone()
	next.Status.FencingToken = token
	return next
}
