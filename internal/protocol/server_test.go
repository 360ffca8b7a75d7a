package protocol_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var errConflict = errors.New("conflict")

// server is a minimal API server for one lock. Its resourceVersion increases with every write, it rejects stale
// updates, it round-trips values through JSON, and it checks every stored version.
type server struct {
	version  int64
	lock     *v1alpha1.DistLock // nil if it does not exist
	validate checkWrite
}

// newServer returns a server whose lock has the given resourceVersion.
func newServer(version int64, spec v1alpha1.DistLockSpec) *server {
	s := &server{version: version - 1}
	s.create(spec)
	return s
}

func (s *server) create(spec v1alpha1.DistLockSpec) {
	s.version++
	s.lock = stored(spec, v1alpha1.DistLockStatus{}, s.version)
}

func (s *server) delete() {
	s.version++
	s.lock = nil
}

// writeElsewhere writes another object.
func (s *server) writeElsewhere() { s.version++ }

// setSpec changes the spec, as a user does. The status stays.
func (s *server) setSpec(spec v1alpha1.DistLockSpec) {
	s.version++
	s.lock = stored(spec, s.lock.Status, s.version)
}

// read returns a copy of the lock.
func (s *server) read() protocol.State {
	state, err := protocol.StateOf(s.lock.DeepCopy())
	if err != nil {
		panic(err)
	}
	return state
}

// update stores a status, unless the lock has changed since it was read. If the status is
// the same as before, the resourceVersion stays, as on a real API server.
func (s *server) update(next protocol.State) error {
	if s.lock == nil || strconv.FormatInt(next.Version, 10) != s.lock.ResourceVersion {
		return errConflict
	}
	before, after := s.lock, stored(s.lock.Spec, next.Status, s.version+1)
	if reflect.DeepEqual(after.Status, before.Status) {
		return nil
	}
	s.version++
	s.lock = after
	if err := s.validate.stored(after.Spec, before.Status, after.Status, s.version); err != nil {
		return fmt.Errorf("stored in version %d: %w\nbefore %s\nafter  %s", s.version, err, show(before.Status), show(after.Status))
	}
	return nil
}

// stored returns the lock as a client gets it after a write.
func stored(spec v1alpha1.DistLockSpec, status v1alpha1.DistLockStatus, version int64) *v1alpha1.DistLock {
	raw, err := json.Marshal(v1alpha1.DistLock{Spec: spec, Status: status})
	if err != nil {
		panic(err)
	}
	l := &v1alpha1.DistLock{}
	if err := json.Unmarshal(raw, l); err != nil {
		panic(err)
	}
	l.ObjectMeta = metav1.ObjectMeta{Namespace: "reports", Name: "nightly", ResourceVersion: strconv.FormatInt(version, 10)}
	return l
}

// checkWrite checks exclusion and fencing independently of the code under test, across recreations of the lock.
type checkWrite struct {
	highest int64 // the greatest token that was ever granted
	raised  bool  // the token was raised, and may exceed the version
}

func (j *checkWrite) stored(spec v1alpha1.DistLockSpec, before, after v1alpha1.DistLockStatus, version int64) error {
	was := map[string]v1alpha1.Hold{}
	permitsBefore := 0
	for _, h := range before.Holders {
		was[h.Owner] = h
		permitsBefore += int(h.Permits)
	}
	owners := map[string]bool{}
	exclusive, permits, granted := 0, 0, 0
	for _, h := range after.Holders {
		owners[h.Owner] = true
		permits += int(h.Permits)
		if h.Mode == v1alpha1.Exclusive {
			exclusive++
		}
		if old, kept := was[h.Owner]; kept && old.FencingToken == h.FencingToken {
			if old.Mode != h.Mode || old.Permits != h.Permits {
				return fmt.Errorf("exclusion: the hold of %s changed", h.Owner)
			}
			if old.RevokeTime != nil && (h.RevokeTime == nil || !h.RenewTime.Equal(&old.RenewTime)) {
				return fmt.Errorf("the revoked hold of %s was renewed", h.Owner)
			}
			continue
		}
		granted++
		if h.FencingToken <= j.highest {
			return fmt.Errorf("fencing: token %d was granted after %d", h.FencingToken, j.highest)
		}
		if h.FencingToken != after.FencingToken {
			return fmt.Errorf("fencing: token %d is granted and %d recorded", h.FencingToken, after.FencingToken)
		}
		if h.FencingToken > version && !j.raised {
			return fmt.Errorf("fencing: token %d exceeds the version that stores it", h.FencingToken)
		}
	}
	if granted > 0 {
		j.highest = after.FencingToken
	}
	if err := checkSlots(spec, before, after); err != nil {
		return err
	}
	switch {
	case after.FencingToken < before.FencingToken:
		return fmt.Errorf("fencing: the token went from %d to %d", before.FencingToken, after.FencingToken)
	case len(owners) != len(after.Holders):
		return errors.New("exclusion: an owner holds twice")
	case len(after.Holders) > 256:
		return fmt.Errorf("exclusion: %d holds", len(after.Holders))
	case exclusive > 0 && len(after.Holders) > 1:
		return errors.New("exclusion: an Exclusive hold is not alone")
	case exclusive == 0 && granted > 0 && spec.Capacity != nil && permits > int(*spec.Capacity):
		return fmt.Errorf("exclusion: %d permits of %d, with a grant", permits, *spec.Capacity)
	}
	return nil
}

// checkSlots checks that slots are exclusive, sufficient and stable.
func checkSlots(spec v1alpha1.DistLockSpec, before, after v1alpha1.DistLockStatus) error {
	has, names := map[string]int{}, map[string]bool{}
	for _, held := range after.Slots {
		if names[held.Name] {
			return fmt.Errorf("slots: %s is given twice", held.Name)
		}
		names[held.Name] = true
		has[held.Owner]++
	}
	for _, h := range after.Holders {
		want := int(h.Permits)
		if h.Mode == v1alpha1.Exclusive {
			want = max(1, has[h.Owner]) // all that there were when it was granted the lock
		}
		if spec.Slots != nil && has[h.Owner] != want {
			return fmt.Errorf("slots: %s has %d, and %d permits", h.Owner, has[h.Owner], h.Permits)
		}
		delete(has, h.Owner)
		old, kept := protocol.State{Status: before}.Hold(h.Owner)
		if kept && old.FencingToken == h.FencingToken && protocol.SlotsOf(before, h.Owner) != protocol.SlotsOf(after, h.Owner) {
			return fmt.Errorf("slots: those of %s have changed", h.Owner)
		}
	}
	if len(has) > 0 {
		return fmt.Errorf("slots: %v have some, and no hold", has)
	}
	return nil
}
