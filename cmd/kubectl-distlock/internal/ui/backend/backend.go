// Package backend implements ui.Source with the user's watches on a cluster.
package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Backend serves the web UI. It is safe for concurrent use.
type Backend struct {
	client                              client.WithWatch
	clock                               inspect.Clock
	server, namespace                   string
	locks, claims, jobs, cronJobs, pods *watched

	mu      sync.Mutex
	changed chan struct{}
}

// New watches a namespace, or all if it is empty, until ctx ends. server is the URL to display.
func New(ctx context.Context, c client.WithWatch, clock inspect.Clock, server, namespace string) *Backend {
	b := &Backend{client: c, clock: clock, server: server, namespace: namespace, changed: make(chan struct{})}
	all := func(metav1.Object) bool { return true }
	b.locks = b.watch(ctx, &v1alpha1.DistLock{}, &v1alpha1.DistLockList{}, all)
	b.claims = b.watch(ctx, &v1alpha1.LockClaim{}, &v1alpha1.LockClaimList{}, all)
	b.jobs = b.watch(ctx, &batchv1.Job{}, &batchv1.JobList{}, inspect.NamesLock)
	b.cronJobs = b.watch(ctx, &batchv1.CronJob{}, &batchv1.CronJobList{}, inspect.NamesLock)
	b.pods = b.watch(ctx, &corev1.Pod{}, &corev1.PodList{}, all, client.HasLabels{v1alpha1.GatedLabel}, inspect.NotTerminated)
	return b
}

func (b *Backend) snapshot() *diagnosis.Snapshot {
	return &diagnosis.Snapshot{
		Namespace: b.namespace, HasAllLocks: b.locks.isCurrent(), MissesJobs: !b.jobs.isCurrent(),
		Locks: objectsOf[*v1alpha1.DistLock](b.locks), Claims: objectsOf[*v1alpha1.LockClaim](b.claims),
		Jobs: objectsOf[*batchv1.Job](b.jobs), CronJobs: objectsOf[*batchv1.CronJob](b.cronJobs),
		Pods: objectsOf[*corev1.Pod](b.pods), HasPods: b.pods.isCurrent(),
	}
}

// inspector returns a client that collects its warnings as sentences.
func (b *Backend) inspector(warnings *[]string) inspect.Client {
	*warnings = []string{}
	return inspect.Client{Client: b.client, Clock: b.clock, Warn: func(format string, args ...any) { *warnings = append(*warnings, fmt.Sprintf(format, args...)+".") }}
}

// Changed returns a channel that is closed with the next change.
func (b *Backend) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

func (b *Backend) change() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.changed)
	b.changed = make(chan struct{})
}

// View returns the locks and the requests that match a query.
func (b *Backend) View(q ui.Query) ui.View {
	search := strings.ToLower(timeline.DisplayName(strings.TrimSpace(q.Search)))
	snapshot := b.snapshot()
	usages := snapshot.Usages()
	found := filter(snapshot.Locks, func(l *v1alpha1.DistLock) bool {
		return strings.Contains(l.Namespace+"/"+l.Name, search) || matchesKey(l, q.Search)
	})
	now := b.clock.Now()
	all := usages.Overview(found, now)
	held := filter(all, isHeld)
	waited := filter(all, func(s diagnosis.Summary) bool { return s.Waiting > 0 })
	v := ui.View{Server: b.server, Namespace: b.namespace, All: len(found), Held: len(held), Waited: len(waited), Locks: []ui.Lock{}, Requests: []ui.Request{}}
	v.Reading, v.Old, v.Missing = b.trouble()
	if !v.Reading && v.Old == nil {
		v.Problems, v.MoreProblems = problems(usages, now)
	}
	v.Zone = time.Now().Format("MST")
	shown, order := all, busiestFirst
	switch q.Show {
	case "held":
		shown, order = held, longestHeldFirst
	case "waited":
		shown, order = waited, longestHeldFirst
	}
	slices.SortStableFunc(shown, order)
	shown = diagnosis.ProblemsFirst(shown)
	v.From = min(q.From, max(len(shown)-1, 0)/ui.PageSize*ui.PageSize)
	for _, s := range shown[v.From:min(v.From+ui.PageSize, len(shown))] {
		v.Locks = append(v.Locks, lockRow(s))
	}
	if search != "" {
		requests := matchingRequests(usages, search, now)
		v.Found = len(requests)
		v.Requests = append(v.Requests, requests[:min(len(requests), ui.PageSize)]...)
	}
	return v
}

// matchesKey reports whether a search is part of a per-key lock's original key, or all of a hashed one.
func matchesKey(l *v1alpha1.DistLock, search string) bool {
	if key, encoded := protocol.OriginalKey(l.Name); encoded {
		return strings.Contains(strings.ToLower(key), strings.ToLower(search))
	}
	return protocol.KeyName(protocol.ParentOf(l.Name), search) == l.Name
}

// trouble returns why the view is incomplete or stale.
func (b *Backend) trouble() (reading bool, old *ui.Old, missing []string) {
	missing = []string{}
	for what, w := range map[string]*watched{"DistLocks": b.locks, "LockClaims": b.claims, "Jobs": b.jobs, "CronJobs": b.cronJobs} {
		listed, since, err := w.state()
		if w == b.locks && !listed {
			reading = true
		}
		switch {
		case err == nil:
		case apierrors.IsForbidden(err), meta.IsNoMatchError(err):
			missing = append(missing, fmt.Sprintf("%s are omitted: %v", what, inspect.Explain(err)))
		case old == nil || since.Before(old.Since):
			old = &ui.Old{Since: since, Why: inspect.Explain(err).Error()}
		}
	}
	slices.Sort(missing)
	return reading, old, missing
}

// problems returns the first few problems, for the top of the page, and the number of the others.
func problems(usages diagnosis.Usages, now time.Time) (shown []ui.Problem, more int) {
	const most = 5
	var all []diagnosis.Problem
	about := map[diagnosis.Problem]*diagnosis.Usage{}
	for _, u := range usages.Sorted() {
		for _, p := range (diagnosis.Usages{u.Key: u}).Problems(now) {
			all = append(all, p)
			about[p] = cmp.Or(about[p], u)
		}
	}
	all = diagnosis.Distinct(all)
	for _, p := range all[:min(len(all), most)] {
		u := about[p]
		shown = append(shown, ui.Problem{Namespace: u.Key.Namespace, Lock: u.Key.Name, Exists: u.Lock != nil, Text: p.String()})
	}
	return shown, len(all) - len(shown)
}

// objectsOf returns the watched objects, sorted by namespace and name.
func objectsOf[T client.Object](w *watched) []T {
	stored := w.List()
	all := make([]T, 0, len(stored))
	for _, o := range stored {
		all = append(all, o.(T))
	}
	slices.SortFunc(all, func(a, b T) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return all
}

func filter[T any](all []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !matches(one) })
}

func isHeld(s diagnosis.Summary) bool { return len(s.Lock.Status.Holders) > 0 }

// trueFirst orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// busiestFirst orders the locks with waiters first and the free ones last.
func busiestFirst(a, b diagnosis.Summary) int {
	if a.Waiting > 0 || b.Waiting > 0 {
		return trueFirst(a.Waiting > 0, b.Waiting > 0)
	}
	return trueFirst(isHeld(a), isHeld(b))
}

// longestHeldFirst orders locks by the age of their first hold, oldest first.
func longestHeldFirst(a, b diagnosis.Summary) int {
	if !isHeld(a) || !isHeld(b) {
		return trueFirst(isHeld(a), isHeld(b))
	}
	return a.Lock.Status.Holders[0].AcquireTime.Compare(b.Lock.Status.Holders[0].AcquireTime.Time)
}

func attributionOf(a v1alpha1.Attribution) ui.Attribution {
	return ui.Attribution{Attribution: a, Clickable: attribution.IsWebLink(a.Link)}
}

func lockRow(s diagnosis.Summary) ui.Lock {
	u, l := s.Usage, s.Lock
	row := ui.Lock{
		Namespace: l.Namespace, Name: l.Name, Token: strconv.FormatInt(l.Status.FencingToken, 10), Waiting: s.Waiting,
		State: s.State, HasProblem: len(s.Problems) > 0, Attribution: attributionOf(inspect.FirstAttribution(u)),
	}
	if l.Spec.Permits() != nil {
		row.Permits = inspect.PermitsTaken(l)
		row.Exclusive = inspect.IsHeldExclusively(l)
	}
	if !s.WaitingSince.IsZero() {
		row.WaitingSince = &s.WaitingSince
	}
	if key, encoded := protocol.OriginalKey(l.Name); encoded {
		row.Key = printable.Quote(key)
	}
	if len(l.Status.Holders) > 0 {
		row.Holder = inspect.Holders(u)
		row.Since = &l.Status.Holders[0].AcquireTime.Time
	}
	if end := row.Attribution.EndTime; end != nil {
		row.Ends = inspect.Relative(end.Time)
	}
	return row
}
