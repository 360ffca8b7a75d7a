package backend

import (
	"context"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// brokenEvents is a cluster in which only the requests for events fail.
type brokenEvents struct {
	client.WithWatch
	fail func(context.Context) error
}

func (c brokenEvents) List(ctx context.Context, into client.ObjectList, opts ...client.ListOption) error {
	if _, isEvents := into.(*corev1.EventList); isEvents {
		return c.fail(ctx)
	}
	return c.WithWatch.List(ctx, into, opts...)
}

// Create fails once the time for an answer is over, as a real request does.
func (c brokenEvents) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return c.WithWatch.Create(ctx, o, opts...)
}

// Without events, the details are still current, explain the selected Job, allow a revocation, and say what they lack.
func TestDetails_OnlyEventsFail(t *testing.T) {
	t.Parallel()
	for cause, fail := range map[string]func(context.Context) error{
		"etcd is down": func(context.Context) error { return apierrors.NewServiceUnavailable("etcd is down") },
		"the API server has not responded": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			b := eventfulBoard()
			b.client = brokenEvents{WithWatch: b.client, fail: fail}
			d, err := b.Details(t.Context(), "billing", "devices", protocol.JobOwner("smoke", "smoke"))
			fixture.Must(t, err)
			if d.Stale || d.NoRevoke != "" || !strings.Contains(d.Answer, "has held the lock") {
				t.Errorf("%s: the details are stale: %t, prevent a revocation: %q, and answer %q", cause, d.Stale, d.NoRevoke, d.Answer)
			}
			if missing := strings.Join(d.Missing, " "); missing != "events are missing: "+cause+"." {
				t.Errorf("%s: the details lack %q", cause, missing)
			}
		})
	}
}
