package events

import (
	"context"
	"fmt"
	"strings"
	"sync"

	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/pager"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// separateReasons are told in addition to the reason why a Job waits. Each is remembered
// under a key of its own. Otherwise the two would replace each other, and both would be
// told again and again.
var separateReasons = map[string]types.UID{
	Refused:        "/refused",
	Closed:         "/closed",
	BadRequest:     "/bad",
	Paused:         "/paused",
	HubAvailable:   "/hub",
	HubUnavailable: "/hub",
	QuotaBypassed:  "/quota",
	HeldUp:         "/heldup",
}

// Told remembers what each Job, claim or lock was last told, so that it is told only once.
// While this replica doesn't lead, it tells only what it has done itself: the leader tells all
// else. It is safe for concurrent use.
type Told struct {
	leads func() bool

	mu      sync.Mutex
	reasons map[types.UID]string
	earlier map[string]*earlierEvents // by namespace
}

// earlierEvents is locked while the events of a namespace are read. Others that need them
// wait.
type earlierEvents struct {
	sync.Mutex
	read bool
}

// NewTold returns a Told that remembers nothing yet.
func NewTold(leads func() bool) *Told {
	return &Told{leads: leads, reasons: map[types.UID]string{}, earlier: map[string]*earlierEvents{}}
}

// IsNew reports whether an object was last told something else, and remembers the new
// reason. about tells two events with the same reason apart.
func (t *Told) IsNew(object types.UID, reason string, about ...string) bool {
	if !t.leads() && !isOfHold(reason) {
		return false
	}
	object += separateReasons[reason]
	reason += strings.Join(about, "")
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reasons[object] == reason {
		return false
	}
	t.reasons[object] = reason
	return true
}

// Clear forgets one of the separate reasons, and reports whether it had been reported.
func (t *Told) Clear(object types.UID, reason string) bool {
	object += separateReasons[reason]
	t.mu.Lock()
	defer t.mu.Unlock()
	_, reported := t.reasons[object]
	delete(t.reasons, object)
	return reported
}

// ForgetAll removes what all objects were told. A new leader reads it from the events: others may
// have told them more since.
func (t *Told) ForgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.reasons)
	clear(t.earlier)
}

// Forget removes what an object was told.
func (t *Told) Forget(object types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.reasons, object)
	for _, suffix := range separateReasons {
		delete(t.reasons, object+suffix)
	}
}

// namespace returns what is known of the earlier events in a namespace.
func (t *Told) namespace(namespace string) *earlierEvents {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.earlier[namespace] == nil {
		t.earlier[namespace] = &earlierEvents{}
	}
	return t.earlier[namespace]
}

// ReadEarlier reads, once for each namespace, what earlier leaders have told its Jobs, so
// that a new leader doesn't tell them again. Until this succeeds, the Jobs are told
// nothing.
func (t *Told) ReadEarlier(ctx context.Context, live client.Reader, namespace string) error {
	if !t.leads() {
		return nil
	}
	there := t.namespace(namespace)
	there.Lock()
	defer there.Unlock()
	if there.read {
		return nil
	}
	last := map[types.UID]event{} // by the same keys as Told.reasons
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		page := &eventsv1.EventList{}
		return page, live.List(ctx, page, client.InNamespace(namespace), client.Limit(o.Limit), client.Continue(o.Continue),
			client.MatchingFields{"reportingController": v1alpha1.ControllerServiceAccount, "regarding.kind": "Job"})
	})
	pages.PageBufferSize = 0 // of memory
	if err := pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		e := o.(*eventsv1.Event)
		key := e.Regarding.UID + separateReasons[e.Reason]
		if version := objects.VersionOf(e); last[key].version < version {
			last[key] = event{version, e.Reason}
		}
		return nil
	}); err != nil {
		return fmt.Errorf("listing the events in %s: %w", namespace, err)
	}
	t.remember(last)
	there.read = true
	return nil
}

type event struct {
	version int64
	reason  string
}

// remember notes what objects were told by earlier leaders.
func (t *Told) remember(last map[types.UID]event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range last {
		if _, known := t.reasons[key]; !known {
			t.reasons[key] = e.reason
		}
	}
}
