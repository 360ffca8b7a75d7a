package cli

import (
	"context"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A poll ends a watch that has missed a change, unless a pod is watching its own cluster.
func TestDetectLag_PodInOwnCluster(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "own.example")
	t.Setenv("KUBERNETES_SERVICE_PORT", "443")
	for host, wantPoll := range map[string]bool{"https://own.example:443": false, "https://proxy.example:443": true} {
		virtualtime.Run(t, func(t *testing.T) {
			c := &Cluster{Config: &rest.Config{Host: host}}
			ctx, _, stop := c.DetectLag(t.Context(), "1", func(context.Context) (string, error) { return "2", nil })
			defer stop()
			<-time.After(time.Minute)
			if polled := ctx.Err() != nil; polled != wantPoll {
				t.Errorf("%s: polled is %t, want %t", host, polled, wantPoll)
			}
		})
	}
}
