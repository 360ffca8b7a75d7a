// Package events records and deduplicates Kubernetes events.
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

// Recorder implements client-go's EventRecorder. It stores one event at a time, round-robin by namespace. client-go's
// recorder is not used because its bursts starve the leader's lease renewal, and because it merges events that differ
// only in their message. It is safe for concurrent use.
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

// Eventf implements events.EventRecorder. It stores the event asynchronously.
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

// isHoldEvent reports whether a reason describes a change to a hold. Such an event contains the token and is unique,
// so it gets a deterministic name, and the API server rejects a duplicate from another replica.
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

// truncate shortens a message to the API server's limit of 1024 bytes.
func truncate(note string) string {
	if len(note) > 900 {
		return strings.ToValidUTF8(note[:900], "") + "…"
	}
	return note
}

// NeedLeaderElection implements manager.LeaderElectionRunnable. Every replica records events.
func (*Recorder) NeedLeaderElection() bool { return false }

// Start implements manager.Runnable. It stores events until ctx ends.
func (r *Recorder) Start(ctx context.Context) error {
	defer context.AfterFunc(ctx, r.queue.ShutDown)()
	for {
		e, stopped := r.queue.Get()
		if stopped || ctx.Err() != nil { // another replica reports the remaining events
			return nil
		}
		r.store(ctx, e)
		r.queue.Done(e)
	}
}

// retryBackoff spaces the attempts to store an event.
var retryBackoff = wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Jitter: 0.5, Steps: 12, Cap: 10 * time.Second}

// retryTimeout is how long an event is retried. Later events wait meanwhile.
const retryTimeout = 2 * time.Minute

// store retries an event until it is stored or rejected, for up to retryTimeout.
func (r *Recorder) store(ctx context.Context, e *eventsv1.Event) {
	retrying, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	var last error
	err := retryBackoff.DelayFunc().Until(retrying, true, true, func(ctx context.Context) (bool, error) {
		_, last = r.api.Events(e.Namespace).Create(ctx, e, metav1.CreateOptions{})
		switch {
		case last == nil, apierrors.IsAlreadyExists(last): // an earlier attempt succeeded but its response was lost
			return true, nil
		case apierrors.IsInvalid(last), apierrors.IsBadRequest(last), apierrors.IsForbidden(last), apierrors.IsNotFound(last): // for example, its namespace is being deleted
			return false, last
		}
		return false, nil
	})
	if err != nil && ctx.Err() == nil {
		log.FromContext(ctx).Error(last, "can't store an event", "reason", e.Reason, "regarding", e.Regarding.Name, "namespace", e.Namespace)
	}
}
