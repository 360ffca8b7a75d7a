package protocol

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ParentOf returns the name of the lock that could have a lock for each key, if that one has
// this name: what stands before the last dot. It is empty if there is none.
func ParentOf(name string) string {
	return name[:max(strings.LastIndexByte(name, '.'), 0)]
}

// LockForKey returns the lock to make when somebody asks for a name that no lock has. It is nil
// if there must not be one: only a lock with spec.perKey has locks for keys. So a misspelt name
// never makes a lock.
//
// parent must have been read after the last lock of this name was removed. A new lock has
// greater tokens than that one (see State.nextToken), unless the tokens had been raised. Then
// the parent's token is the last one, and the new lock begins above it (see TokenToKeep).
func LockForKey(parent *v1alpha1.DistLock, name string) *v1alpha1.DistLock {
	before, err := StateOf(parent)
	if err != nil || before.Deleted || !parent.Spec.PerKey || ParentOf(name) != parent.Name {
		return nil
	}
	spec := *parent.Spec.DeepCopy()
	spec.PerKey = false
	if token := parent.Status.FencingToken; token > before.Version && spec.Hub == nil {
		spec.MinFencingToken = max(spec.MinFencingToken, token+1)
	}
	var annotations map[string]string
	if spec.Hub != nil {
		annotations = map[string]string{v1alpha1.InheritedHubAnnotation: spec.Hub.Name}
	}
	return &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: parent.Namespace, Name: name, Annotations: annotations, OwnerReferences: []metav1.OwnerReference{{
			APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Name: parent.Name, UID: parent.UID, Controller: new(true),
		}}},
		Spec: spec,
	}
}

// MadeFor returns the reference to the lock for whose key a lock was made, or nil if somebody
// else has made it.
func MadeFor(l *v1alpha1.DistLock) *metav1.OwnerReference {
	owner := metav1.GetControllerOfNoCopy(l)
	if owner == nil || owner.Kind != "DistLock" || owner.Name != ParentOf(l.Name) {
		return nil
	}
	return owner
}

// IsIdle reports whether nothing is lost if the lock is removed now and made again later:
// nobody holds it or waits for it, it is open, and it remembers no work.
func (s State) IsIdle() bool {
	return !s.Missing && !s.Deleted && len(s.Status.Holders) == 0 && len(s.Status.Queue) == 0 && s.Status.ClosedSeconds == 0 && len(s.Status.Done) == 0
}

// TokenToKeep returns the token that the parent of a lock must have before the lock is removed.
// It is zero unless the tokens were raised: a lock that is made later has greater ones anyway. It is
// zero for a lock of a hub, too, since its tokens come from there.
func (s State) TokenToKeep() int64 {
	if s.Status.FencingToken <= s.Version || s.Spec.Hub != nil {
		return 0
	}
	return s.Status.FencingToken
}

// Raise returns the state with at least this fencing token. Those who hold the lock keep theirs.
func (s State) Raise(token int64) State {
	if token <= s.Status.FencingToken {
		return s
	}
	next := s.clone()
	next.Status.FencingToken = token
	return next
}

// FollowParent returns a key's lock updated to its parent's allowedNamespaces and hub, or nil if it
// is up to date or wasn't created for this parent. A hub that a user set on the key itself stays.
// The API server accepts a change of hub only while the lock is free.
func FollowParent(key, parent *v1alpha1.DistLock) *v1alpha1.DistLock {
	if owner := MadeFor(key); owner == nil || owner.UID != parent.UID {
		return nil
	}
	inherits := key.Spec.Hub == nil || key.Generation == 1 || key.Annotations[v1alpha1.InheritedHubAnnotation] == key.Spec.Hub.Name
	moves := inherits && !equality.Semantic.DeepEqual(key.Spec.Hub, parent.Spec.Hub)
	if !moves && slices.Equal(key.Spec.AllowedNamespaces, parent.Spec.AllowedNamespaces) {
		return nil
	}
	next, from := key.DeepCopy(), parent.Spec.DeepCopy()
	next.Spec.AllowedNamespaces = from.AllowedNamespaces
	if moves {
		next.Spec.Hub, next.Spec.Slots, next.Spec.Remember, next.Spec.Capacity = from.Hub, from.Slots, from.Remember, from.Capacity
		if fresh := LockForKey(parent, key.Name); fresh != nil {
			next.Spec.MinFencingToken = max(next.Spec.MinFencingToken, fresh.Spec.MinFencingToken)
		}
	}
	delete(next.Annotations, v1alpha1.InheritedHubAnnotation)
	if inherits && from.Hub != nil {
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.InheritedHubAnnotation, from.Hub.Name)
	}
	return next
}
