// Package watches follows objects through a series of watches that the API server ends after a fixed period.
//
// One long watch proves nothing: it is equally silent if nothing changes, if a tunnel hangs, and if a proxy buffers its
// events. client-go also returns an empty watch, and no error, for a connection that was closed. But the end of a watch
// arrives after all of its events. So a watch that ends on time shows that its caller has seen every change until then,
// even in an idle cluster and without bookmarks.
package watches

import (
	"context"
	"errors"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// LivePeriod is the Period for a display that a person is watching.
	LivePeriod = 4 * time.Second
	// earliness and lateness are how far the end of a watch can be from its period.
	earliness = time.Second
	lateness  = 3 * time.Second
)

// ErrInterrupted means that a watch did not end on time, so that it may have missed changes.
var ErrInterrupted = errors.New("a watch was interrupted")

// errDone ends a series without an error.
var errDone = errors.New("the caller is done")

// Series describes the watches on some objects.
type Series struct {
	Client client.WithWatch
	Kind   client.ObjectList
	Where  []client.ListOption
	// Period is how long each watch lasts, in whole seconds.
	Period time.Duration
	// Handle receives each added, modified or deleted object. It returns true to end the series.
	Handle func(watch.EventType, client.Object) bool
	// Confirm, unless it is nil, receives each time up to which Handle has seen every change.
	Confirm func(time.Time)
}

// Run watches from a resource version, or from the current objects if that is empty. It returns nil when Handle reports
// true. After an error, the caller must read the objects again.
func (s Series) Run(ctx context.Context, version string) (err error) {
	for err == nil {
		version, err = s.watchOnce(ctx, version)
	}
	if errors.Is(err, errDone) {
		return nil
	}
	return err
}

// watchOnce returns the resource version from which the next watch continues.
func (s Series) watchOnce(ctx context.Context, version string) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	overdue := time.AfterFunc(s.Period+lateness, func() { cancel(ErrInterrupted) })
	defer overdue.Stop()
	requested := time.Now()
	options := &metav1.ListOptions{ResourceVersion: version, AllowWatchBookmarks: true, TimeoutSeconds: new(int64(s.Period.Seconds()))}
	w, err := s.Client.Watch(ctx, s.Kind.DeepCopyObject().(client.ObjectList), append(slices.Clone(s.Where), &client.ListOptions{Raw: options})...)
	if err != nil {
		return "", err
	}
	defer w.Stop()
	opened := time.Now()
	overdue.Reset(s.Period + lateness) // a slow API server begins the period late
	for e := range w.ResultChan() {
		if ctx.Err() != nil { // client-go can report that as an error of the API server
			break
		}
		object, isObject := e.Object.(client.Object)
		if e.Type == watch.Error || !isObject {
			return "", apierrors.FromObject(e.Object)
		}
		version = object.GetResourceVersion()
		if e.Type != watch.Bookmark && s.Handle(e.Type, object) {
			return "", errDone
		}
	}
	if ctx.Err() != nil || time.Since(opened) < s.Period-earliness {
		return "", ErrInterrupted
	}
	if s.Confirm != nil {
		s.Confirm(requested.Add(min(time.Since(requested), s.Period)))
	}
	return version, nil
}
