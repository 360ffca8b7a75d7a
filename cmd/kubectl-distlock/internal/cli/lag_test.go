package cli

import (
	"context"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A poll ends a watch only if that has missed a change.
func TestDetectLag_MissedChange(t *testing.T) {
	for current, wantEnd := range map[string]bool{"1": false, "2": true} {
		virtualtime.Run(t, func(t *testing.T) {
			ctx, _, stop := detectLag(t.Context(), "1", waitPolling(), func(context.Context) (string, error) { return current, nil })
			defer stop()
			<-time.After(time.Minute)
			if ended := ctx.Err() != nil; ended != wantEnd {
				t.Errorf("version %s: ended is %t, want %t", current, ended, wantEnd)
			}
		})
	}
}

// Only a pod's connection to its own cluster is known to have no proxy.
func TestIsOwnCluster_ByHost(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "own.example")
	t.Setenv("KUBERNETES_SERVICE_PORT", "443")
	for host, want := range map[string]bool{"https://own.example:443": true, "https://proxy.example:443": false} {
		c := &Cluster{Config: &rest.Config{Host: host}}
		if got := c.isOwnCluster(); got != want {
			t.Errorf("%s: got %t, want %t", host, got, want)
		}
	}
}
