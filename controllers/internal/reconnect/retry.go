// Package reconnect makes informers recover as soon as the API server does, and tracks which of their caches may have
// missed events.
package reconnect

import (
	"context"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"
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
			return persist(ctx, needsList, func() (watch.Interface, error) { return inner.WatchWithContext(ctx, o) })
		},
	}
}

// NewInformer returns an informer that reconnects promptly.
func NewInformer(source toolscache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
	return toolscache.NewSharedIndexInformer(Promptly(source), kind, resync, indexers)
}

// isUnusableVersion reports whether the API server can't serve the requested resourceVersion.
func isUnusableVersion(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge)
}

// needsList reports whether an informer recovers from a failed watch by listing. An API server whose storage can't
// stream the initial objects responds with an internal error.
func needsList(err error) bool { return isUnusableVersion(err) || apierrors.IsInternalError(err) }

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
