package backend

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/pager"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/internal/retry"
)

const (
	// pageTimeout limits the request for one page of a list.
	pageTimeout = 30 * time.Second
	// slowPeriod is the period of all kinds but locks. Each period costs two requests.
	slowPeriod = 15 * time.Second
	// confirmationDelay is how late a confirmation can be without making the data old.
	confirmationDelay = 4 * time.Second
)

// watched caches the objects of one kind.
type watched struct {
	changed func()
	match   func(metav1.Object) bool
	// period is the time between two polls.
	period time.Duration
	// deniedDelay is the time between two attempts while the user may not read the objects.
	deniedDelay time.Duration

	mu        sync.Mutex
	objects   map[client.ObjectKey]client.Object
	freshness ui.Freshness
	// isFollowed reports whether a watch has confirmed the objects since their last list, and so is known to deliver changes.
	isFollowed bool
}

func newWatched(changed func(), match func(metav1.Object) bool, period time.Duration) *watched {
	return &watched{changed: changed, match: match, period: period, deniedDelay: period, objects: map[client.ObjectKey]client.Object{}}
}

// run starts the series again whenever it fails. That begins with a list, so a user who may not watch gets current data too.
func (w *watched) run(ctx context.Context, series watches.Series) {
	series.Period = w.period
	var listTime time.Duration // of the last list
	series.Read = func(ctx context.Context) (string, error) {
		requested := time.Now()
		objects, version, err := list(ctx, series)
		listTime = time.Since(requested)
		if err != nil {
			w.fail(err)
			return "", err
		}
		w.replace(objects, requested)
		return version, nil
	}
	series.ReadVersion = series.CurrentVersion
	series.Handle = func(change watch.EventType, o client.Object) error {
		w.handle(change, o)
		return nil
	}
	series.Confirm = w.confirm
	backoff := wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 0.1, Steps: math.MaxInt, Cap: 2 * time.Second}
	nextDelay := backoff.DelayWithReset(clock.RealClock{}, time.Minute)
	for ctx.Err() == nil {
		err := series.Run(ctx)
		if isDenied(err) {
			retry.Sleep(ctx, w.deniedDelay)
		} else {
			retry.Sleep(ctx, max(nextDelay(), retry.After(err), min(listTime, watches.LivePeriod)))
		}
	}
}

// list returns the objects of a series, and the resource version from which to watch them.
func list(ctx context.Context, series watches.Series) (objects []client.Object, version string, err error) {
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		ctx, cancel := context.WithTimeout(ctx, pageTimeout)
		defer cancel()
		page := series.Kind.DeepCopyObject().(client.ObjectList)
		err := series.Client.List(ctx, page, append(slices.Clone(series.Where), client.Limit(o.Limit), client.Continue(o.Continue))...)
		version = page.GetResourceVersion()
		return page, err
	})
	all, _, err := pages.ListWithAlloc(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, "", err
	}
	err = meta.EachListItemWithAlloc(all, func(o runtime.Object) error {
		objects = append(objects, o.(client.Object))
		return nil
	})
	return objects, version, err
}

// isDenied reports whether an error means that the user can't read a kind at all.
func isDenied(err error) bool { return apierrors.IsForbidden(err) || meta.IsNoMatchError(err) }

// replace stores the result of a list.
func (w *watched) replace(all []client.Object, requested time.Time) {
	defer w.changed()
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.objects)
	for _, o := range all {
		if w.match(o) {
			w.objects[client.ObjectKeyFromObject(o)] = o
		}
	}
	// A poll is confirmed up to a period later, and must last until the next one is.
	w.freshness = ui.Freshness{Confirmed: requested, MaxAge: 2*w.period + confirmationDelay}
	w.isFollowed = false
}

// fail records a failed list. The page says that a denied kind is omitted, so its objects are dropped.
func (w *watched) fail(err error) {
	defer w.changed()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.freshness.Failure = err
	if isDenied(err) {
		clear(w.objects)
		w.freshness.Confirmed = time.Time{}
	}
}

// handle stores a change.
func (w *watched) handle(change watch.EventType, o client.Object) {
	defer w.changed()
	w.mu.Lock()
	defer w.mu.Unlock()
	if change == watch.Deleted || !w.match(o) {
		delete(w.objects, client.ObjectKeyFromObject(o))
	} else {
		w.objects[client.ObjectKeyFromObject(o)] = o
	}
}

// confirm implements watches.Series.Confirm.
func (w *watched) confirm(at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.freshness.Confirmed = at
	w.isFollowed = true
}

// lag returns for how long the objects may have missed changes because only lists update them, as behind a buffering proxy.
func (w *watched) lag() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isFollowed || w.freshness.Confirmed.IsZero() {
		return 0
	}
	return max(w.freshness.Age(), 0)
}

func (w *watched) state() ui.Freshness {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.freshness
}

func (w *watched) list() []client.Object {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.objects))
}
