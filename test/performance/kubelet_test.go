package main

import (
	"testing"
	"time"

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
