// Package events creates the events that tell people about their locks.
package events

import (
	"context"
	"fmt"
	"hash/fnv"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	eventsclient "k8s.io/client-go/kubernetes/typed/events/v1"
	"k8s.io/client-go/tools/record/util"
	"k8s.io/client-go/tools/reference"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// Recorder implements client-go's EventRecorder. It stores one event at a time, and namespaces take turns.
// The recorder in client-go sends them all at once. When thousands of Jobs arrive together,
// the leader can then not renew its lease, and some events are lost. That recorder also
// takes two events for the same one if only their notes differ, as with another token. It
// is safe for concurrent use.
type Recorder struct {
	api    eventsclient.EventsV1Interface
	scheme *runtime.Scheme
	clock  clock.PassiveClock
	host   string
	order  *fair.Queue[*eventsv1.Event]
	queue  workqueue.TypedInterface[*eventsv1.Event]
}

// maxBacklog is the number of a namespace's unsent events at which further ones are dropped.
const maxBacklog = 10_000

// NewRecorder returns a Recorder. It stores the events when it is started.
func NewRecorder(api eventsclient.EventsV1Interface, scheme *runtime.Scheme, clk clock.PassiveClock) *Recorder {
	host, _ := os.Hostname()
	order := &fair.Queue[*eventsv1.Event]{Classify: func(e *eventsv1.Event) fair.Class { return fair.Class{Namespace: e.Namespace} }}
	return &Recorder{api: api, scheme: scheme, clock: clk, host: host, order: order, queue: order.WorkQueue()}
}

// Eventf implements events.EventRecorder. It returns at once, and the event is stored
// later.
func (r *Recorder) Eventf(regarding, related runtime.Object, eventtype, reason, action, note string, args ...any) {
	subject, err := reference.GetReference(r.scheme, regarding)
	if err != nil {
		log.Log.Error(err, "can't create an event: its object is of an unknown kind", "reason", reason)
		return
	}
	var relatedRef *corev1.ObjectReference
	if related != nil {
		relatedRef, _ = reference.GetReference(r.scheme, related) // if this fails, the event names no related object
	}
	now := r.clock.Now()
	note = truncate(fmt.Sprintf(note, args...))
	unique := now.UnixNano()
	if isHoldEvent(reason) {
		unique = hashOf(string(subject.UID), reason, note)
	}
	e := &eventsv1.Event{
		ObjectMeta:          metav1.ObjectMeta{Namespace: subject.Namespace, Name: util.GenerateEventName(subject.Name, unique)},
		EventTime:           metav1.NewMicroTime(now),
		ReportingController: v1alpha1.ControllerServiceAccount,
		ReportingInstance:   v1alpha1.ControllerServiceAccount + "-" + r.host,
		Action:              action,
		Reason:              reason,
		Regarding:           *subject,
		Related:             relatedRef,
		Note:                note,
		Type:                eventtype,
	}
	for _, arg := range args {
		if hold, ok := arg.(diagnosis.EventHold); ok {
			e.Annotations = hold.Annotations()
		}
	}
	if e.Namespace == "" {
		e.Namespace = metav1.NamespaceDefault
	}
	if r.order.Backlog(e.Namespace) < maxBacklog {
		r.queue.Add(e)
	}
}

// isHoldEvent reports whether events with this reason tell what became of a hold. Their note has its
// token, so no two are the same. When a replica dies, another one may tell the same once more. So
// the name of such an event depends on nothing else, and the second one is refused.
func isHoldEvent(reason string) bool {
	return reason == Granted || reason == Revoked || reason == Expired
}

func hashOf(parts ...string) int64 {
	h := fnv.New64a()
	for _, part := range parts {
		_, _ = h.Write([]byte(part + "\x00")) // never fails
	}
	return int64(h.Sum64() >> 1) // it must not be negative
}

// truncate cuts a note that is too long: the API server accepts 1024 bytes.
func truncate(note string) string {
	if len(note) > 900 {
		return strings.ToValidUTF8(note[:900], "") + "…"
	}
	return note
}

// NeedLeaderElection implements manager.LeaderElectionRunnable. Every replica tells people
// something.
func (*Recorder) NeedLeaderElection() bool { return false }

// Start implements manager.Runnable. It stores events until ctx ends.
func (r *Recorder) Start(ctx context.Context) error {
	defer context.AfterFunc(ctx, r.queue.ShutDown)()
	for {
		e, stopped := r.queue.Get()
		if stopped || ctx.Err() != nil { // another replica tells what is left
			return nil
		}
		r.store(ctx, e)
		r.queue.Done(e)
	}
}

// maxRetryDelay is the longest pause between two tries.
const maxRetryDelay = 10 * time.Second

// store tries to store an event until it is stored or refused. It gives up after some
// minutes.
func (r *Recorder) store(ctx context.Context, e *eventsv1.Event) {
	var last error
	err := wait.ExponentialBackoffWithContext(ctx, wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Jitter: 0.5, Steps: 12, Cap: maxRetryDelay}, func(ctx context.Context) (bool, error) {
		_, last = r.api.Events(e.Namespace).Create(ctx, e, metav1.CreateOptions{})
		switch {
		case last == nil, apierrors.IsAlreadyExists(last): // it was stored before, but the answer was lost
			return true, nil
		case apierrors.IsInvalid(last), apierrors.IsForbidden(last), apierrors.IsNotFound(last): // for example, its namespace is being deleted
			return false, last
		}
		return false, nil
	})
	if err != nil && ctx.Err() == nil {
		log.FromContext(ctx).Error(last, "can't store an event", "reason", e.Reason, "regarding", e.Regarding.Name, "namespace", e.Namespace)
	}
}
