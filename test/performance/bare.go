package main

import (
	"context"
	"fmt"
	"net"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// floorLease is a lease in seconds. It is so long that the controller, which watches this
// lock, too, has nothing to do during a run.
const floorLease = 3600

type lockClient = gentype.Client[*v1alpha1.DistLock]

// newBareClient returns a typed client that does nothing else. It uses JSON over a
// connection of its own, without a limit, as package lock does.
func newBareClient(config *rest.Config, namespace string) (*lockClient, error) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	metav1.AddToGroupVersion(scheme, v1alpha1.GroupVersion)
	config = onItsOwn(config)
	config.UserAgent = rest.DefaultKubernetesUserAgent()
	config.GroupVersion, config.APIPath = &v1alpha1.GroupVersion, "/apis"
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeJSON, runtime.ContentTypeJSON
	r, err := rest.RESTClientFor(config)
	if err != nil {
		return nil, err
	}
	return gentype.NewClient("distlocks", r, runtime.NewParameterCodec(scheme), namespace, func() *v1alpha1.DistLock { return &v1alpha1.DistLock{} }), nil
}

// onItsOwn gives a client a connection of its own. client-go has one connection for each
// dialer.
func onItsOwn(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Dial = (&net.Dialer{}).DialContext
	return config
}

// bareFloor is a lock that one process holds and another one watches, both with a bare
// client. A renewal is the least that a change of a lock costs a holder. Its event is the
// least that another process has to wait for.
type bareFloor struct {
	client  *lockClient
	lock    *v1alpha1.DistLock
	hold    v1alpha1.Hold
	watch   watch.Interface
	samples floorSamples
}

// floorSamples has the times from the sending of an update to its reply, and to its event.
type floorSamples struct{ update, event []time.Duration }

// newBareFloor creates the lock in a namespace. stop ends the watch.
func newBareFloor(ctx context.Context, s *stage, namespace string) (*bareFloor, error) {
	f := &bareFloor{lock: &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "floor"}}}
	if err := s.Client().Create(ctx, f.lock); err != nil {
		return nil, err
	}
	var err error
	if f.client, err = newBareClient(s.Config(), namespace); err != nil {
		return nil, err
	}
	err = f.write(ctx, func(state protocol.State) (protocol.State, error) {
		return state.Acquire(protocol.NewWaiter(state.Spec, "bench", nil, nil, new(int32(floorLease)), nil), time.Now())
	})
	if err != nil {
		return nil, fmt.Errorf("taking the floor's lock: %w", err)
	}
	f.hold = f.lock.Status.Holders[0]
	watcher, err := newBareClient(s.Config(), namespace)
	if err != nil {
		return nil, err
	}
	f.watch, err = watchtools.NewRetryWatcherWithContext(ctx, f.lock.ResourceVersion, &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, f.lock.Name).String()
			return watcher.Watch(ctx, o)
		},
	})
	return f, err
}

func (f *bareFloor) stop() { f.watch.Stop() }

// sample renews once.
func (f *bareFloor) sample(ctx context.Context) error {
	sent := time.Now()
	if err := f.renew(ctx, sent); err != nil {
		return err
	}
	update := time.Since(sent)
	if err := f.awaitEvent(ctx); err != nil {
		return err
	}
	f.samples.update = append(f.samples.update, update)
	f.samples.event = append(f.samples.event, time.Since(sent))
	return nil
}

func (f *bareFloor) renew(ctx context.Context, now time.Time) error {
	err := f.write(ctx, func(state protocol.State) (protocol.State, error) {
		return state.Renew(f.hold.Owner, f.hold.FencingToken, now)
	})
	if err != nil {
		return fmt.Errorf("renewing the floor's lock: %w", err)
	}
	return nil
}

func (f *bareFloor) awaitEvent(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("nothing for %s", patience))
	defer cancel()
	for {
		select {
		case e := <-f.watch.ResultChan():
			lock, ok := e.Object.(*v1alpha1.DistLock)
			if !ok {
				return fmt.Errorf("watching the floor's lock: %s %v", e.Type, e.Object)
			}
			if lock.ResourceVersion == f.lock.ResourceVersion {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("watching the floor's lock: %w", context.Cause(ctx))
		}
	}
}

func (f *bareFloor) write(ctx context.Context, change func(protocol.State) (protocol.State, error)) error {
	state, err := protocol.StateOf(f.lock)
	if err != nil {
		return err
	}
	if state, err = change(state); err != nil {
		return err
	}
	f.lock.Status = state.Status
	stored, err := f.client.UpdateStatus(ctx, f.lock, metav1.UpdateOptions{})
	if err == nil {
		f.lock = stored
	}
	return err
}

// rate renews n times, one after the other, and returns how many renewals there were in a
// second.
func (f *bareFloor) rate(ctx context.Context, n int) (float64, error) {
	began := time.Now()
	for range n {
		if err := f.renew(ctx, time.Now()); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(began).Seconds(), f.awaitEvent(ctx)
}
