package invariants

import (
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// checkBatch is the number of new versions that triggers a check.
const checkBatch = 256

// stream checks versions as they arrive from one watch per kind. Once all watches have passed a version, the earlier
// ones are sorted, checked and discarded.
type stream struct {
	broken    func(string)  // is called for each broken rule
	onVersion func(Version) // called with each checked version; may be nil

	mu           sync.Mutex
	checker      *checker
	pending      []Version
	next         int // how many versions start the next check
	checkedCount int
	latest       map[reflect.Type]int64 // the latest version of each kind's watch
}

func newStream(broken func(string), each func(Version)) *stream {
	return &stream{broken: broken, onVersion: each, checker: newChecker(), next: checkBatch, latest: map[reflect.Type]int64{
		reflect.TypeFor[*v1alpha1.DistLock](): 0, reflect.TypeFor[*batchv1.Job](): 0, reflect.TypeFor[*corev1.Pod](): 0,
	}}
}

// add adds the next version of its kind.
func (s *stream) add(v Version) {
	v.Object.SetManagedFields(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest[v.kind()] = v.number()
	s.pending = append(s.pending, v)
	if len(s.pending) >= s.next {
		s.checkPending(s.complete())
	}
}

// complete returns the latest version that all watches have passed.
func (s *stream) complete() int64 {
	return slices.Min(slices.Collect(maps.Values(s.latest)))
}

// finish checks the remaining versions. Call it once all watches have caught up.
func (s *stream) finish() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkPending(math.MaxInt64)
	return s.checkedCount
}

// checkPending checks the pending versions up to this one.
func (s *stream) checkPending(upTo int64) {
	slices.SortStableFunc(s.pending, byNumber)
	n := 0
	for ; n < len(s.pending) && s.pending[n].number() <= upTo; n++ {
		s.checker.store(s.pending[n])
		if s.onVersion != nil {
			s.onVersion(s.pending[n])
		}
	}
	for _, b := range s.checker.violations {
		s.broken(b)
	}
	s.checker.violations = nil
	s.checkedCount += n
	s.pending = slices.Delete(s.pending, 0, n)
	s.next = 2*len(s.pending) + checkBatch
}

// isBehind reports whether any watch has not reached a version.
func (s *stream) isBehind(than map[reflect.Type]int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, n := range than {
		if s.latest[kind] < n {
			return true
		}
	}
	return false
}
