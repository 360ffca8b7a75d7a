package events

import (
	"context"
	"fmt"
	"slices"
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

// supplementaryReasons are reported in addition to the reason for waiting. Each is deduplicated separately, or it would
// alternate with that reason.
var supplementaryReasons = map[string]types.UID{
	UpdateRejected:   "/refused",
	WriteRejected:    "/rejected",
	Cooldown:         "/closed",
	BadRequest:       "/bad",
	Paused:           "/paused",
	HubAvailable:     "/hub",
	HubUnavailable:   "/hub",
	QuotaBypassed:    "/quota",
	Blocked:          "/heldup",
	SlotShared:       "/slot",
	WaitReason:       "/reason",
	WaitReasonPeriod: "/period",
	ClaimNotice:      "/notice",
	missingLocks:     "/missing",
}

// missingLocks is not an event. Its record lists the missing locks that a multi-lock Job has been told about.
const missingLocks = "MissingLocks"

// ClaimNotice is not an event. Its record says that the message of a waiting claim names a pause or a parent.
const ClaimNotice = "ClaimNotice"

// These are not events. They limit the writes of v1alpha1.WaitingAnnotation to one per version of a Job, and per period.
const (
	WaitReason       = "WaitReason"
	WaitReasonPeriod = "WaitReasonPeriod"
)

// Deduplicator remembers the last event of each Job, claim or lock, to suppress repeats. A follower reports only its
// own actions. It is safe for concurrent use.
type Deduplicator struct {
	leads func() bool

	mu       sync.Mutex
	reasons  map[types.UID]string
	previous map[string]*previousEvents // by namespace
}

// previousEvents is locked while a namespace's events are being loaded.
type previousEvents struct {
	sync.Mutex
	read bool
}

// NewDeduplicator returns an empty Deduplicator.
func NewDeduplicator(leads func() bool) *Deduplicator {
	return &Deduplicator{leads: leads, reasons: map[types.UID]string{}, previous: map[string]*previousEvents{}}
}

// MarkIfNew records an event, and reports whether it differs from the object's last one. subject distinguishes events
// with the same reason.
func (t *Deduplicator) MarkIfNew(object types.UID, reason string, subject ...string) bool {
	if !t.leads() && !isHoldEvent(reason) {
		return false
	}
	object += supplementaryReasons[reason]
	reason += strings.Join(subject, "")
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reasons[object] == reason {
		return false
	}
	t.reasons[object] = reason
	return true
}

// MarkMissingLock records a LockNotFound event of a multi-lock Job, and reports whether it is the first for that lock.
// With MarkIfNew, the events of the Job's locks would alternate.
func (t *Deduplicator) MarkMissingLock(job types.UID, lock string) bool {
	if !t.leads() {
		return false
	}
	job += supplementaryReasons[missingLocks]
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(strings.Fields(t.reasons[job]), lock) {
		return false
	}
	t.reasons[job] += " " + lock
	return true
}

// Clear forgets one of the supplementaryReasons, and reports whether it had been reported.
func (t *Deduplicator) Clear(object types.UID, reason string) bool {
	object += supplementaryReasons[reason]
	t.mu.Lock()
	defer t.mu.Unlock()
	_, reported := t.reasons[object]
	delete(t.reasons, object)
	return reported
}

// Has reports whether an object has a record for a supplementary reason.
func (t *Deduplicator) Has(object types.UID, reason string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, reported := t.reasons[object+supplementaryReasons[reason]]
	return reported
}

// ForgetAll clears all records. A new leader reloads them from the stored events.
func (t *Deduplicator) ForgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.reasons)
	clear(t.previous)
}

// Forget removes the records of an object.
func (t *Deduplicator) Forget(object types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.reasons, object)
	for _, suffix := range supplementaryReasons {
		delete(t.reasons, object+suffix)
	}
}

// namespace returns the loading state of a namespace.
func (t *Deduplicator) namespace(namespace string) *previousEvents {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.previous[namespace] == nil {
		t.previous[namespace] = &previousEvents{}
	}
	return t.previous[namespace]
}

// LoadPrevious loads the events of previous leaders once per namespace, to avoid repeating them. Nothing is reported
// to the namespace's waiters until it succeeds.
func (t *Deduplicator) LoadPrevious(ctx context.Context, live client.Reader, namespace string) error {
	if !t.leads() {
		return nil
	}
	loaded := t.namespace(namespace)
	loaded.Lock()
	defer loaded.Unlock()
	if loaded.read {
		return nil
	}
	last := map[types.UID]event{} // keyed like Deduplicator.reasons
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		page := &eventsv1.EventList{}
		return page, live.List(ctx, page, client.InNamespace(namespace), client.Limit(o.Limit), client.Continue(o.Continue),
			client.MatchingFields{"reportingController": v1alpha1.ControllerServiceAccount, "regarding.kind": "Job"})
	})
	pages.PageBufferSize = 0 // prefetching would cost memory
	if err := pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		e := o.(*eventsv1.Event)
		key := e.Regarding.UID + supplementaryReasons[e.Reason]
		if version := objects.VersionOf(e); last[key].version < version {
			last[key] = event{version, e.Reason}
		}
		return nil
	}); err != nil {
		return fmt.Errorf("listing the events in %s: %w", namespace, err)
	}
	t.remember(last)
	loaded.read = true
	return nil
}

type event struct {
	version int64
	reason  string
}

// remember records the events of previous leaders.
func (t *Deduplicator) remember(last map[types.UID]event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range last {
		if _, known := t.reasons[key]; !known {
			t.reasons[key] = e.reason
		}
	}
}
