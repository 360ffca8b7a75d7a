// Package watches follows objects, and knows up to which time it has seen every change.
//
// Only a consistent read is evidence of that, so a Series polls. Between two polls, a watch delivers changes sooner, but its
// silence proves nothing. It is equally silent if nothing changes, if a tunnel hangs, if a proxy buffers its events, and if
// the API server's watch cache has stalled. Nor do its end and its bookmarks prove anything, because the API server sends
// both on timers. A consistent read instead asks etcd for its revision, and does not return older data.
//
// Reading a large collection again and again is expensive. Its poll therefore reads only the current resource version, and
// counts when the next watch reaches that version. If the watch does not, the whole collection is read again.
package watches

import (
	"context"
	"errors"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/retry"
)

const (
	// LivePeriod is the Period for a display that a person is watching. It cannot be shorter, because the API server sends a
	// bookmark two seconds before the end of a watch.
	LivePeriod = 3 * time.Second
	// startAllowance is how much longer than its period a watch can take to begin.
	startAllowance = 3 * time.Second
	// endAllowance is how far the end of a watch can be from its period.
	endAllowance = time.Second
)

var (
	// ErrDone is for Read and Handle to return. It ends a series without an error.
	ErrDone = errors.New("the caller is done")
	// errInterrupted leaves the delay to the caller, so that a closed connection is not retried in a busy loop.
	errInterrupted = errors.New("a watch was interrupted")
)

// Series describes the polls and the watches of some objects.
type Series struct {
	Client client.WithWatch
	Kind   client.ObjectList
	Where  []client.ListOption
	// Period is how long the watch between two polls lasts, in whole seconds.
	Period time.Duration
	// Read reads the objects consistently, and passes them to the caller. It returns the resource version from which to
	// watch, or "" to watch from the current objects.
	Read func(context.Context) (string, error)
	// ReadVersion polls a collection, normally by calling CurrentVersion. If it is nil, each poll is a Read.
	ReadVersion func(context.Context) (string, error)
	// Handle receives each added, modified or deleted object.
	Handle func(watch.EventType, client.Object) error
	// Confirm, unless it is nil, receives the time of each ReadVersion once Handle has seen every change until then.
	Confirm func(time.Time)
}

// Run follows the objects until a request or a callback fails. It returns nil after ErrDone. Wait before running it again.
func (s Series) Run(ctx context.Context) (err error) {
	for err == nil {
		err = s.readAndWatch(ctx)
	}
	if errors.Is(err, ErrDone) {
		return nil
	}
	return err
}

// CurrentVersion returns the resource version of the collection, from a consistent read of at most one object.
func (s Series) CurrentVersion(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, retry.RequestTimeout)
	defer cancel()
	page := s.Kind.DeepCopyObject().(client.ObjectList)
	err := s.Client.List(ctx, page, append(slices.Clone(s.Where), client.Limit(1))...)
	return page.GetResourceVersion(), err
}

// readAndWatch returns nil when the objects must be read again.
func (s Series) readAndWatch(ctx context.Context) error {
	version, err := s.Read(ctx)
	if err != nil {
		return err
	}
	version, err = s.watch(ctx, version, func(string) {})
	if err != nil || s.ReadVersion == nil {
		return err
	}
	for {
		polled := time.Now()
		current, err := s.ReadVersion(ctx)
		if err != nil {
			return err
		}
		if !hasReached(current, version) { // etcd was restored
			return nil
		}
		confirm := func(delivered string) {
			if s.Confirm != nil && hasReached(delivered, current) {
				s.Confirm(polled)
			}
		}
		confirm(version)
		version, err = s.watch(ctx, version, confirm)
		if err != nil || !hasReached(version, current) {
			return err
		}
	}
}

// hasReached is false for resource versions that cannot be compared.
func hasReached(version, target string) bool {
	order, err := resourceversion.CompareResourceVersion(version, target)
	return err == nil && order >= 0
}

// watch watches for one period. It reports the resource version of each event after handling it, and returns the last one.
func (s Series) watch(ctx context.Context, version string, report func(version string)) (string, error) {
	inTime, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	overdue := time.AfterFunc(s.Period+startAllowance, func() { cancel(errInterrupted) })
	defer overdue.Stop()
	requested := time.Now()
	options := &metav1.ListOptions{ResourceVersion: version, AllowWatchBookmarks: true, TimeoutSeconds: new(int64(s.Period.Seconds()))}
	w, err := s.Client.Watch(inTime, s.Kind.DeepCopyObject().(client.ObjectList), append(slices.Clone(s.Where), &client.ListOptions{Raw: options})...)
	if err != nil {
		return "", err
	}
	defer w.Stop()
	overdue.Reset(s.Period + endAllowance) // a slow API server begins the period late
	for e := range w.ResultChan() {
		if inTime.Err() != nil { // client-go can report that as an error of the API server
			break
		}
		object, isObject := e.Object.(client.Object)
		if e.Type == watch.Error || !isObject {
			return "", apierrors.FromObject(e.Object)
		}
		version = object.GetResourceVersion()
		if e.Type != watch.Bookmark {
			if err := s.Handle(e.Type, object); err != nil {
				return "", err
			}
		}
		report(version)
	}
	// client-go returns an empty watch, and no error, for a connection that was closed.
	if ctx.Err() != nil || time.Since(requested) < s.Period-endAllowance {
		return "", errInterrupted
	}
	return version, nil
}
