package tracker

// A watch can stall or lose an event without any error. The cache then keeps a Job or claim that has ended, and the
// replica would queue it and grant it the lock again and again, undoing the work of the other replica.
//
// A contradiction is a sign that a cached version is outdated: a write from it was rejected as stale, or the lock no
// longer lists its request. One contradiction is normal, because every cache lags. If the same version is contradicted
// again after ordinaryLag, it is doubted, and the object is read from the API server until the cache has a later version.
// A doubt only causes that read, so a wrong one ends no hold.

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// ordinaryLag is how long a healthy watch may take to deliver a change.
const ordinaryLag = time.Second

// maxContradictions bounds the contradictions that are remembered. Forgetting one costs a useless write.
const maxContradictions = 4096

type contradiction struct {
	version int64 // the latest resourceVersion that was contradicted
	first   time.Time
	doubted int64 // the latest resourceVersion that is doubted, or 0
}

// Contradict records a contradiction of a version of a Job or claim. One of a later version applies to it too.
func (t *Tracker) Contradict(object types.UID, version int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contradictionOf(object)
	if c.version < version {
		c.version = version
		c.first = t.clock.Now()
	}
	if t.clock.Since(c.first) >= ordinaryLag {
		c.doubted = c.version
	}
	t.contradictions.Add(object, c)
}

// Doubt records that a version of a Job or claim is doubted at once, because a response says that the object is gone.
func (t *Tracker) Doubt(object types.UID, version int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.contradictions.Add(object, contradiction{version: version, doubted: version})
}

// IsDoubted reports whether a cached version of a Job or claim must be replaced by a live read.
func (t *Tracker) IsDoubted(object types.UID, version int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	doubted := t.contradictionOf(object).doubted
	return doubted != 0 && version <= doubted
}

// Trust records that a live read has confirmed the cached version of a Job or claim.
func (t *Tracker) Trust(object types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.contradictions.Remove(object)
}

// contradictionOf returns the zero value if an object has none.
func (t *Tracker) contradictionOf(object types.UID) contradiction {
	stored, _ := t.contradictions.Get(object)
	c, _ := stored.(contradiction)
	return c
}

// maxDeletions bounds the deletions that are remembered. Forgetting one costs a read.
const maxDeletions = 4096

// RecordDeletion records that a live read has shown the deletion of a doubted Job or claim, or the watch that of a leased
// claim. A busy lock can refer to many such claims, and a live read for each would delay its decision until the write
// conflicts.
func (t *Tracker) RecordDeletion(object types.UID) { t.deleted.Add(object, nil) }

// IsDeleted reports whether RecordDeletion was recently called for a Job or claim.
func (t *Tracker) IsDeleted(object types.UID) bool {
	_, deleted := t.deleted.Get(object)
	return deleted
}
