package reconciler

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// A missing lock may have been created and granted since it was read. A failed read does not prove otherwise, so it must
// not get the new holder stopped.
func TestMissingLock_FailedReadStopsNoHolder(t *testing.T) {
	outage := errors.New("connection refused")
	live := &singleObject{err: outage}
	job := workJob("5")
	lock := missingLock(objects.LocksOf(job)[0])
	if confirmHasNoHold(t.Context(), live, lock, job) == nil {
		t.Error("a running Job is suspended for having no hold")
	}
	if confirmUnchanged(t.Context(), live, &decision{snapshot: snapshot{lockSnapshot: lock}, Stored: lock.Lock}) == nil {
		t.Error("a granted claim is told that it has lost its hold")
	}
}
