package main

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// The benchmark acts on a version without delay. Otherwise it would kill a leader that has finished its handover.
func TestKubelet_NoDelayAfterLongWait(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		k := &kubelet{arrived: make(chan struct{})}
		k.add(watch.Event{Type: watch.Added})
		time.AfterFunc(time.Second, func() { k.add(watch.Event{Type: watch.Modified}) })
		v, err := k.first(t.Context(), "a change", func(v version) bool { return v.Type == watch.Modified })
		fixture.Must(t, err)
		if late := time.Since(v.at); late != 0 {
			t.Errorf("returned %s after the version had arrived", late)
		}
	})
}

// A watch that can't be resumed fails the wait with its reason, instead of leaving it to time out.
func TestKubelet_WatchExpired(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		k := &kubelet{arrived: make(chan struct{})}
		k.add(watch.Event{Type: watch.Error, Object: &apierrors.NewResourceExpired("too old").ErrStatus})
		_, err := k.first(t.Context(), "a change", func(v version) bool { return v.Type == watch.Modified })
		if !apierrors.IsResourceExpired(err) {
			t.Errorf("got %v, want the error of the watch", err)
		}
	})
}
