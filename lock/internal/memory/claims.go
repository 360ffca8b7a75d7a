package memory

import (
	"cmp"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type claim struct {
	*v1alpha1.LockClaim
	created int64 // the cluster's version
}

// line identifies the claims that wait for a lock, either alone or together with other locks.
type line struct {
	lock      string
	multiLock bool
}

func (c *claim) lines() (lines []line) {
	for _, name := range protocol.LockNames(c.Spec.LockName) {
		lines = append(lines, line{name, protocol.IsMultiLock(c.Spec.LockName)})
	}
	return lines
}

// inOrder sorts claims as the protocol does, so that the controller needs only the first of a line.
func inOrder(a, b *claim) int {
	second := func(c *claim) int64 { return c.CreationTimestamp.Add(-protocol.ClaimAhead(c.LockClaim)).Unix() }
	return cmp.Or(cmp.Compare(second(a), second(b)), cmp.Compare(a.created, b.created))
}

func (c *Cluster) getClaim(name string) (*v1alpha1.LockClaim, error) {
	if found := c.claims[name]; found != nil {
		return found.DeepCopy(), nil
	}
	return nil, apierrors.NewNotFound(claimResource, name)
}

func (c *Cluster) createClaim(created *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	if c.claims[created.Name] != nil {
		return nil, apierrors.NewAlreadyExists(claimResource, created.Name)
	}
	c.stamp("LockClaim", &created.TypeMeta, &created.ObjectMeta)
	stored := &claim{created.DeepCopy(), c.version}
	c.claims[created.Name] = stored
	for _, l := range stored.lines() {
		i, _ := slices.BinarySearchFunc(c.waiting[l], stored, inOrder)
		c.waiting[l] = slices.Insert(c.waiting[l], i, stored)
		c.dirty.Insert(l.lock)
	}
	return created, nil
}

func (c *Cluster) annotateClaim(name string, annotations map[string]string) (*v1alpha1.LockClaim, error) {
	stored := c.claims[name]
	if stored == nil {
		return nil, apierrors.NewNotFound(claimResource, name)
	}
	for key, value := range annotations {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, key, value)
	}
	if lockclaim.ReleasedToken(stored.LockClaim) != 0 {
		c.stopWaiting(stored)
	}
	c.stamp("LockClaim", &stored.TypeMeta, &stored.ObjectMeta)
	c.dirty.Insert(protocol.LockNames(stored.Spec.LockName)...)
	return stored.DeepCopy(), nil
}

// stopWaiting removes a claim, which may be nil, from its lines. It never queues again.
func (c *Cluster) stopWaiting(done *claim) {
	if done == nil {
		return
	}
	for _, l := range done.lines() {
		if i, found := slices.BinarySearchFunc(c.waiting[l], done, inOrder); found {
			c.waiting[l] = slices.Delete(c.waiting[l], i, i+1)
		}
	}
}

// deleteClaim needs no precondition, because the client never reuses a name.
func (c *Cluster) deleteClaim(name string) (*v1alpha1.LockClaim, error) {
	deleted, err := c.getClaim(name)
	if err == nil {
		c.stopWaiting(c.claims[name])
		delete(c.claims, name)
		c.dirty.Insert(protocol.LockNames(deleted.Spec.LockName)...)
	}
	return deleted, err
}

// AddClaim creates a claim, and returns a function that deletes it.
func (c *Cluster) AddClaim(created *v1alpha1.LockClaim) (remove func()) {
	c.transact(func() { _, _ = c.createClaim(created) })
	return func() { c.transact(func() { _, _ = c.deleteClaim(created.Name) }) }
}
