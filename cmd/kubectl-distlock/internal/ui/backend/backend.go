// Package backend implements ui.Source with the user's watches on a cluster.
package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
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

	mu           sync.Mutex
	changed      chan struct{}
	missingSince map[types.UID]time.Time // see goneClaims
}

// New watches a namespace, or all if it is empty, until ctx ends. server is the URL to display.
func New(ctx context.Context, c client.WithWatch, clock inspect.Clock, server, namespace string) *Backend {
	b := &Backend{client: c, clock: clock, server: server, namespace: namespace, changed: make(chan struct{})}
	all := func(metav1.Object) bool { return true }
	b.locks = b.watch(ctx, &v1alpha1.DistLockList{}, all)
	b.claims = b.watch(ctx, &v1alpha1.LockClaimList{}, all)
	b.jobs = b.watch(ctx, &batchv1.JobList{}, inspect.BelongsInSnapshot)
	b.cronJobs = b.watch(ctx, &batchv1.CronJobList{}, inspect.NamesLock)
	b.pods = b.watch(ctx, &corev1.PodList{}, all, client.HasLabels{v1alpha1.GatedLabel}, inspect.NotTerminated)
	return b
}

// covers reports whether the watches include a namespace.
func (b *Backend) covers(namespace string) bool { return b.namespace == "" || b.namespace == namespace }

func (b *Backend) snapshot() *diagnosis.Snapshot {
	locks, claims := b.locks.state(), b.claims.state()
	s := &diagnosis.Snapshot{
		Namespace: b.namespace, HasAllLocks: locks.IsCurrent(), MissesJobs: !b.jobs.state().IsCurrent(), HasPods: b.pods.state().IsCurrent(),
		Locks: objectsOf[*v1alpha1.DistLock](b.locks), Claims: objectsOf[*v1alpha1.LockClaim](b.claims),
		CronJobs: objectsOf[*batchv1.CronJob](b.cronJobs), Pods: objectsOf[*corev1.Pod](b.pods),
	}
	inspect.AddJobs(s, objectsOf[*batchv1.Job](b.jobs))
	if !claims.Confirmed.IsZero() {
		s.HasClaimsOf = sets.New(b.namespace)
	}
	s.GoneClaims = b.goneClaims(s, earlier(locks.Confirmed, claims.Confirmed))
	return s
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// inspector returns a client that collects its distinct warnings as sentences.
func (b *Backend) inspector(warnings *[]string) inspect.Client {
	*warnings = []string{}
	warn := func(format string, args ...any) {
		for i, arg := range args {
			if err, isError := arg.(error); isError && !apierrors.IsForbidden(err) {
				args[i] = inspect.ExplainOutage(err)
			}
		}
		if sentence := fmt.Sprintf(format, args...) + "."; !slices.Contains(*warnings, sentence) {
			*warnings = append(*warnings, sentence)
		}
	}
	return inspect.Client{Client: b.client, Clock: b.now, Warn: warn}
}

// now returns the API server's time, or zero while the data is not current. Old data would make healthy locks look overdue.
func (b *Backend) now() time.Time {
	if f, _ := b.freshness(); !f.IsCurrent() {
		return time.Time{}
	}
	return b.clock.Now()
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
	freshness, missing := b.freshness() // before the data, which is then at least as recent
	query := newSearch(q.Search)
	snapshot := b.snapshot()
	usages := snapshot.Usages()
	found := filter(snapshot.Locks, func(l *v1alpha1.DistLock) bool {
		return query.matchesLock(usages[client.ObjectKeyFromObject(l)], b.namespace == "")
	})
	now := b.now()
	all := usages.Overview(found, now)
	held := filter(all, isHeld)
	waited := filter(all, func(s diagnosis.Summary) bool { return s.Waiting > 0 })
	v := ui.View{Server: b.server, Namespace: b.namespace, All: len(found), Held: len(held), Waited: len(waited), Locks: []ui.Lock{}, Requests: []ui.Request{}}
	v.Freshness = freshness
	v.Missing = missing
	v.Reading = b.locks.state().Confirmed.IsZero()
	if freshness.IsCurrent() {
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
	if query.text != "" || len(snapshot.Locks) == 0 { // a namespace without locks can request those of others
		requests := matchingRequests(snapshot, usages, query, now)
		v.Found = len(requests)
		for _, r := range requests[:min(len(requests), ui.PageSize)] {
			v.Requests = append(v.Requests, r.row())
		}
	}
	return v
}

// freshness returns that of the oldest kind in a view, and says which kinds are omitted. Pods only add diagnoses, which the
// snapshot leaves out unless they are current.
func (b *Backend) freshness() (oldest ui.Freshness, missing []string) {
	oldest = b.locks.state()
	missing = []string{}
	for _, kind := range []struct {
		name string
		*watched
	}{{"CronJobs", b.cronJobs}, {"Jobs", b.jobs}, {"LockClaims", b.claims}} {
		f := kind.state()
		if isDenied(f.Failure) {
			missing = append(missing, fmt.Sprintf("%s are omitted: %v", kind.name, inspect.Explain(f.Failure)))
			continue
		}
		oldest.Confirmed = earlier(oldest.Confirmed, f.Confirmed)
		oldest.Failure = cmp.Or(oldest.Failure, f.Failure)
	}
	if oldest.Failure != nil {
		oldest.Failure = inspect.ExplainOutage(oldest.Failure)
	}
	return oldest, missing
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
	stored := w.list()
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
