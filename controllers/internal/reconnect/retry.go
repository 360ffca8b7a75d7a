// Package reconnect makes informers recover as soon as the API server does, and tracks which of their caches may have
// missed events.
package reconnect

import (
	"context"
	"math"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/internal/retry"
)

// logInterval is how often a request that keeps failing is logged.
const logInterval = 30 * time.Second

// Promptly returns a source that retries its requests through an outage, every few seconds. An informer that saw the
// failures would back off for up to a minute, and has no option to change that.
func Promptly(source toolscache.ListerWatcher) *toolscache.ListWatch {
	inner := toolscache.ToListerWatcherWithContext(source)
	return &toolscache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			return persist(ctx, isUnusableVersion, func() (runtime.Object, error) { return inner.ListWithContext(ctx, o) })
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			isForInformer := func(err error) bool { return needsList(o, err) }
			return persist(ctx, isForInformer, func() (watch.Interface, error) { return watchWithDeadline(ctx, inner, o) })
		},
	}
}

// watchMargin is how long a watch may outlive its timeoutSeconds.
const watchMargin = 30 * time.Second

// watchWithDeadline opens a watch that ends even if a proxy hides its end. Only the API server enforces timeoutSeconds.
func watchWithDeadline(ctx context.Context, source toolscache.WatcherWithContext, o metav1.ListOptions) (watch.Interface, error) {
	limit := time.Duration(ptr.Deref(o.TimeoutSeconds, math.MaxInt32))*time.Second + watchMargin
	ctx, cancel := context.WithTimeout(ctx, limit)
	w, err := source.WatchWithContext(ctx, o)
	if err != nil {
		cancel()
		return nil, err
	}
	return resumable(ctx, w, cancel), nil
}

// resumable returns a watch that ends without an error if its connection falls silent or ctx ends, so that the informer
// resumes it and gets every event that it has missed. After an error, it would list instead. A list does not show how a
// deleted Job has ended, and that Job would then block its lock for up to a minute (rule: pods before the next).
func resumable(ctx context.Context, source watch.Interface, onEnd func()) watch.Interface {
	events := make(chan watch.Event)
	proxy := watch.NewProxyWatcher(events)
	go func() {
		defer close(events)
		defer onEnd()
		defer source.Stop()
		for {
			var e watch.Event
			var open bool
			select {
			case e, open = <-source.ResultChan():
			case <-proxy.StopChan():
			case <-ctx.Done():
			}
			if !open || ctx.Err() != nil || isConnectionLoss(e) {
				return
			}
			select {
			case events <- e:
			case <-proxy.StopChan():
			}
		}
	}()
	return proxy
}

// isConnectionLoss reports whether an event is client-go's report of a failed health check.
func isConnectionLoss(e watch.Event) bool {
	return e.Type == watch.Error && utilnet.IsHTTP2ConnectionLost(apierrors.FromObject(e.Object))
}

// NewInformer returns an informer that reconnects promptly.
func NewInformer(source toolscache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
	return toolscache.NewSharedIndexInformer(Promptly(source), kind, resync, indexers)
}

// isUnusableVersion reports whether the API server can't serve the requested resourceVersion.
func isUnusableVersion(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge)
}

// needsList reports whether an informer must recover from a failed watch request by listing. An API server whose storage
// can't stream the initial objects responds with an internal error. For any other watch, that error comes from an outage
// of etcd or a proxy, after which the watch can be resumed.
func needsList(o metav1.ListOptions, err error) bool {
	streamsInitialObjects := ptr.Deref(o.SendInitialEvents, false)
	cannotStream := streamsInitialObjects && apierrors.IsInternalError(err)
	return cannotStream || isUnusableVersion(err)
}

// persist repeats a request until it succeeds, is rejected, or fails with an error that the informer must handle.
func persist[T any](ctx context.Context, isForInformer func(error) bool, request func() (T, error)) (T, error) {
	began := time.Now()
	loop := retry.NewLoop()
	sometimes := rate.Sometimes{Interval: logInterval}
	for {
		result, err := request()
		if err == nil || ctx.Err() != nil || isForInformer(err) || loop.Permanent(err, time.Since(began)) {
			return result, err
		}
		sometimes.Do(func() { log.FromContext(ctx).Error(err, "Failed to watch; retrying") })
		retry.Sleep(ctx, loop.Delay(err))
	}
}
