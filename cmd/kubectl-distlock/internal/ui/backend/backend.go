// Package backend implements ui.Source with the user's watches on a cluster. It only renders the answers of package
// inspect.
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

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// viewTimeout limits the few requests that a view can need in addition to the watches.
const viewTimeout = 2 * time.Second

// Backend serves the web UI. It is safe for concurrent use.
type Backend struct {
	// Qualify, unless it is nil, makes the commands in a remedy act on the backend's cluster. Set it before the first view.
	Qualify func(remedy string) string

	client                              client.WithWatch
	clock                               inspect.Clock
	server, namespace                   string
	locks, claims, jobs, cronJobs, pods *watched

	started time.Time
	// startExtra starts a watch that lasts no longer than the backend.
	startExtra func(scope) *extraWatch

	mu        sync.Mutex
	changed   chan struct{}
	extra     map[scope]*extraWatch
	sightings map[diagnosis.Orphan]sighting
	histories map[types.UID]readHistory
	last      *answer // the last one from current data, or nil
}

// New watches a namespace, or all if it is empty, until ctx ends. server is the URL to display.
func New(ctx context.Context, c client.WithWatch, clock inspect.Clock, server, namespace string) *Backend {
	b := &Backend{
		client: c, clock: clock, server: server, namespace: namespace, started: time.Now(),
		changed: make(chan struct{}), extra: map[scope]*extraWatch{}, sightings: map[diagnosis.Orphan]sighting{},
		histories: map[types.UID]readHistory{},
	}
	b.locks = b.watchKind(ctx, inspect.KindLocks, namespace)
	b.claims = b.watchKind(ctx, inspect.KindClaims, namespace)
	b.jobs = b.watchKind(ctx, inspect.KindJobs, namespace)
	b.cronJobs = b.watchKind(ctx, inspect.KindCronJobs, namespace)
	b.pods = b.watchKind(ctx, inspect.KindPods, namespace)
	b.startExtra = func(s scope) *extraWatch {
		ctx, stop := context.WithCancel(ctx)
		return &extraWatch{watched: b.watchKind(ctx, s.kind, s.namespace), started: time.Now(), stop: stop}
	}
	go b.maintain(ctx)
	return b
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// inspector returns a client for one answer. It reads from the watches, and collects its distinct warnings as sentences.
func (b *Backend) inspector(warnings *[]string) inspect.Client {
	*warnings = []string{}
	warn := func(format string, args ...any) {
		for i, arg := range args {
			if err, isError := arg.(error); isError {
				args[i] = inspect.ExplainOutage(err)
			}
		}
		if sentence := fmt.Sprintf(format, args...) + "."; !slices.Contains(*warnings, sentence) {
			*warnings = append(*warnings, sentence)
		}
	}
	return inspect.Client{Client: b.client, Clock: b.now, Warn: warn, Cache: &cache{Backend: b, warn: warn}}
}

// now returns the API server's time up to which the data is known, or zero while the data is not current. Judging old data at a
// later time would make healthy locks look overdue.
func (b *Backend) now() time.Time {
	now := b.clock.Now()
	if now.IsZero() || !b.freshness().IsCurrent() {
		return time.Time{}
	}
	return now.Add(-max(b.jobs.lag(), b.claims.lag(), b.pods.lag()))
}

// qualify applies Qualify.
func (b *Backend) qualify(remedy string) string {
	if b.Qualify == nil {
		return remedy
	}
	return b.Qualify(remedy)
}

// advice separates a remedy from the command that ends it, and puts it after some facts. Only those may have users' text.
func (b *Backend) advice(facts, remedy string) ui.Advice {
	text, command, found := strings.Cut(b.qualify(remedy), ": kubectl ")
	if !found {
		return ui.Advice{Text: facts + text}
	}
	return ui.Advice{Text: facts + text + ":", Command: "kubectl " + command}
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
	ctx, cancel := context.WithTimeout(context.Background(), viewTimeout)
	defer cancel()
	overview := b.answer(ctx)
	v := ui.View{Server: b.server, Namespace: b.namespace, Locks: []ui.Lock{}, Requests: []ui.Request{}, Freshness: overview.freshness, Missing: overview.missing}
	v.Reading = b.locks.state().Confirmed.IsZero()
	if v.Reading { // Freshness says why
		v.Missing = []string{}
	}
	v.Problems, v.MoreProblems = b.problems(overview.Findings)
	v.Doctor = b.qualify("kubectl distlock doctor -A")
	v.Create = b.qualify("kubectl distlock create NAME")
	if b.namespace != "" {
		v.Doctor = b.qualify("kubectl distlock doctor -n " + b.namespace)
		v.Create = b.qualify("kubectl distlock create -n " + b.namespace + " NAME")
	}
	query, heldBack := newSearch(q.Search), overview.HeldBack()
	all := filter(overview.Locks, func(s diagnosis.Summary) bool {
		return query.matchesLock(s, b.namespace == "") || query.isIn(heldBack[s.Key]...)
	})
	held := filter(all, isHeld)
	waited := filter(all, func(s diagnosis.Summary) bool { return s.Waiting > 0 })
	v.All = len(all)
	v.Held = len(held)
	v.Waited = len(waited)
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
	slices.SortStableFunc(shown, func(a, b diagnosis.Summary) int { return trueFirst(query.names(a.Key), query.names(b.Key)) })
	v.NamesLock = len(shown) > 0 && query.names(shown[0].Key)
	v.From = min(q.From, max(len(shown)-1, 0)/ui.PageSize*ui.PageSize)
	for _, s := range shown[v.From:min(v.From+ui.PageSize, len(shown))] {
		row := lockRow(s)
		row.HeldBack = diagnosis.Summarize(heldBack[s.Key])
		v.Locks = append(v.Locks, row)
	}
	if query.text != "" || len(overview.Locks) == 0 { // a namespace without locks can request those of others
		requests := overview.Requests(query.matchesRequest, func(l *v1alpha1.DistLock) *v1alpha1.LockHistory { return b.history(ctx, l) })
		slices.SortStableFunc(requests, func(a, b inspect.Request) int { return trueFirst(query.namesRequest(a), query.namesRequest(b)) })
		v.Found = len(requests)
		for _, r := range requests[:min(len(requests), ui.PageSize)] {
			v.Requests = append(v.Requests, requestRow(r))
		}
	}
	return v
}

// freshness has the age of the oldest kind in a view, and lasts until any kind is too old. It ignores the kinds that the user may
// not read. Pods only add diagnoses, which an answer leaves out unless they are current.
func (b *Backend) freshness() ui.Freshness {
	oldest := b.locks.state()
	until := oldest.Confirmed.Add(oldest.MaxAge)
	for _, w := range []*watched{b.cronJobs, b.jobs, b.claims} {
		f := w.state()
		if isDenied(f.Failure) {
			continue
		}
		oldest.Confirmed = earlier(oldest.Confirmed, f.Confirmed)
		oldest.Failure = cmp.Or(oldest.Failure, f.Failure)
		until = earlier(until, f.Confirmed.Add(f.MaxAge))
	}
	oldest.MaxAge = until.Sub(oldest.Confirmed)
	if oldest.Failure != nil {
		oldest.Failure = inspect.ExplainOutage(oldest.Failure)
	}
	return oldest
}

// problems returns the first few problems, for the top of the page, and the number of the others.
func (b *Backend) problems(findings []inspect.LockFindings) (shown []ui.Problem, more int) {
	const most = 5
	var all []diagnosis.Problem
	about := map[diagnosis.Problem]*diagnosis.Usage{}
	for _, f := range findings {
		for _, p := range f.Problems {
			all = append(all, p)
			about[p] = cmp.Or(about[p], f.Usage)
		}
	}
	all = diagnosis.Distinct(all)
	for _, p := range all[:min(len(all), most)] {
		u := about[p]
		shown = append(shown, ui.Problem{Namespace: u.Key.Namespace, Lock: u.Key.Name, Exists: u.Lock != nil, Advice: b.advice(p.Message+". ", p.Remedy)})
	}
	return shown, len(all) - len(shown)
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
	return trueFirst(isHeld(a) || a.State == diagnosis.Busy, isHeld(b) || b.State == diagnosis.Busy)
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

func requestRow(r inspect.Request) ui.Request {
	return ui.Request{
		Name: r.Name, Owner: r.Owner, Namespace: r.Lock.Namespace, Lock: r.Lock.Name, State: r.State(),
		Since: r.Since, Ended: r.Ended, RunOf: r.RunOf, Attribution: attributionOf(r.Attribution),
	}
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
	row.Holder = inspect.BusyKeys(u)
	if len(l.Status.Holders) > 0 {
		row.Holder = inspect.Holders(u)
		row.Since = &l.Status.Holders[0].AcquireTime.Time
	}
	if end := u.End(); !end.IsZero() {
		row.Ends = inspect.Relative(end)
	}
	if end := inspect.CooldownEnd(l); s.State == diagnosis.Cooldown && !end.IsZero() {
		row.Ends = inspect.Relative(end)
	}
	return row
}
