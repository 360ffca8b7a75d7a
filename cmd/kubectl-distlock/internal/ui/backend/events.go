package backend

// Events only add detail, and they can fail alone, as when a cluster stores them in a separate etcd. The details of a lock must
// then still follow its holders, so a failure to read events is no outage.

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
)

// eventsTimeout limits a request for events. It leaves a part of detailsTimeout for the other requests.
const eventsTimeout = 10 * time.Second

// optionalEvents is the client for one answer. After a transient failure to list events, it lists none.
type optionalEvents struct {
	client.Client
	failure atomic.Pointer[error]
}

// List implements client.Client.
func (c *optionalEvents) List(ctx context.Context, into client.ObjectList, opts ...client.ListOption) error {
	if _, isEvents := into.(*corev1.EventList); !isEvents {
		return c.Client.List(ctx, into, opts...)
	}
	if c.failure.Load() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	err := c.Client.List(ctx, into, opts...)
	if err != nil && inspect.IsTransient(err) {
		c.failure.Store(&err)
		return nil
	}
	return err
}

// warnIfMissing reports the failure, if there was one.
func (c *optionalEvents) warnIfMissing(warn func(format string, args ...any)) {
	if failure := c.failure.Load(); failure != nil {
		warn("events are missing: %v", *failure)
	}
}
