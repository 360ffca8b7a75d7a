// Package inspect reads what package diagnosis needs, and revokes holds, with the permissions of the
// user of the kubectl plugin or the web UI.
package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/pager"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/credentials"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Client inspects a cluster.
type Client struct {
	client.Client
	// Warn receives a message for each part of a result that is left out.
	Warn func(format string, args ...any)
	// Clock is the clock of the API server.
	Clock Clock
}

// Clock returns the API server's time, or the zero time if that is unknown. Nothing is overdue at the zero time.
//
// Each diagnosis uses it, because a local clock that is ahead would make a healthy hold look stuck, and the advice would be
// to end that hold.
type Clock func() time.Time

// Now calls the clock. A nil Clock stands for an API server in this process, as in tests.
func (c Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	return c()
}

// Explain adds the remedy to an error from the API server.
func Explain(err error) error {
	failed, unreachable := errors.AsType[*url.Error](err)
	plugin, lacksCredentials := errors.AsType[*credentials.PluginError](err)
	inDiscovery := unreachable && strings.HasPrefix(err.Error(), "failed to get server groups") // the first request
	switch {
	case inDiscovery && lacksCredentials:
		return plugin
	case inDiscovery:
		return fmt.Errorf("the API server cannot be reached: %w", failed)
	case meta.IsNoMatchError(err):
		return fmt.Errorf("DistLock is not installed in this cluster, or its CRDs are outdated: %w", err)
	case apierrors.IsUnauthorized(err) && !lacksCredentials:
		return errors.New("your credentials have expired or are invalid; sign in again, and then restart kubectl distlock")
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w (see %s for the required permissions)", err, remedy.Manual+"operations/rbac.md")
	}
	return err
}

// IsTransient reports whether a request may succeed on a retry. A write that failed this way may
// have been stored.
func IsTransient(err error) bool {
	outdated := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) // the same request would fail again
	return !retry.Rejected(err) && !outdated && !meta.IsNoMatchError(err)
}

// tolerate turns a Forbidden error into a warning.
func (c Client) tolerate(what string, err error) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	c.Warn("%s are omitted: %v", what, err)
	return nil
}

// List reads objects page by page, and returns those that match. A nil match keeps all.
func List[T client.Object](ctx context.Context, c client.Reader, kind client.ObjectList, match func(metav1.Object) bool, opts ...client.ListOption) (found []T, err error) {
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		page := kind.DeepCopyObject().(client.ObjectList)
		return page, c.List(ctx, page, append(opts, client.Limit(o.Limit), client.Continue(o.Continue))...)
	})
	err = pages.EachListItemWithAlloc(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		if match == nil || match(o.(T)) {
			found = append(found, o.(T))
		}
		return nil
	})
	return found, err
}

// NamesLock reports whether a Job or CronJob has a lock annotation.
func NamesLock(o metav1.Object) bool { return workload.LockNamedBy(o) != "" }

// Snapshot reads the locks of a namespace, or of all if it is empty, the objects that name locks, and the gated pods.
func (c Client) Snapshot(ctx context.Context, namespace string) (*diagnosis.Snapshot, error) {
	locks, err := List[*v1alpha1.DistLock](ctx, c, &v1alpha1.DistLockList{}, nil, client.InNamespace(namespace))
	s := &diagnosis.Snapshot{Locks: locks, Namespace: namespace, HasAllLocks: err == nil}
	if err := c.tolerate("DistLocks", err); err != nil {
		return nil, err
	}
	err = c.AddUsers(ctx, s)
	c.AddGoneClaims(ctx, s)
	c.TryAddPods(ctx, s)
	return s, err
}

// Usage reads the objects that name one lock.
func (c Client) Usage(ctx context.Context, l *v1alpha1.DistLock) (*diagnosis.Usage, error) {
	s := &diagnosis.Snapshot{Locks: []*v1alpha1.DistLock{l}, Namespace: l.Namespace}
	err := c.AddUsers(ctx, s)
	return s.Usages().Of(l), err
}

// AddUsers adds the Jobs, CronJobs and claims of a snapshot's namespace, and calls AddGuests.
func (c Client) AddUsers(ctx context.Context, s *diagnosis.Snapshot) error {
	if err := c.addNamespace(ctx, s, s.Namespace); err != nil {
		return err
	}
	return c.AddGuests(ctx, s)
}

// AddPods adds the gated pods of a snapshot's namespace, if any Job holds a lock.
func (c Client) AddPods(ctx context.Context, s *diagnosis.Snapshot) (err error) {
	isJob := func(h v1alpha1.Hold) bool { return protocol.IsJob(h.Ref) }
	if slices.ContainsFunc(s.Locks, func(l *v1alpha1.DistLock) bool { return slices.ContainsFunc(l.Status.Holders, isJob) }) {
		s.Pods, err = List[*corev1.Pod](ctx, c, &corev1.PodList{}, nil, client.InNamespace(s.Namespace), client.HasLabels{v1alpha1.GatedLabel}, NotTerminated)
	}
	s.HasPods = err == nil
	if s.HasPods {
		err = c.AddEndedPods(ctx, s)
	}
	return c.tolerate("pods", err)
}

// TryAddPods is AddPods for callers of Diagnose, which reports for each holder if its pods can't be read.
func (c Client) TryAddPods(ctx context.Context, s *diagnosis.Snapshot) {
	c.Warn = func(string, ...any) {}
	_ = c.AddPods(ctx, s)
}

// AddKeptLocks adds the locks that a snapshot's waiters hold, and those that their waiters hold in turn, so that a
// wait cycle is found from any of its locks. A lock that can't be read is left out.
func (c Client) AddKeptLocks(ctx context.Context, s *diagnosis.Snapshot) {
	known := sets.New[string]()
	for _, l := range s.Locks {
		known.Insert(l.Name)
	}
	add := func(requested string, kept []string) {
		names := protocol.LockNames(requested)
		if !known.HasAny(names...) {
			return
		}
		for _, name := range append(names, kept...) { // a multi-lock request can collect any of its locks
			l := &v1alpha1.DistLock{}
			if !known.Has(name) && c.Get(ctx, types.NamespacedName{Namespace: s.Namespace, Name: name}, l) == nil {
				s.Locks = append(s.Locks, l)
			}
			known.Insert(name)
		}
	}
	for before := -1; before != len(known); {
		before = len(known)
		for _, claim := range s.Claims {
			if lockclaim.IsWaiting(claim) {
				add(claim.Spec.LockName, slices.Collect(maps.Keys(enclosing.OfClaim(claim))))
			}
		}
		for _, job := range s.Jobs {
			if workload.IsWaiting(job) {
				add(workload.LockNamedBy(job), nil)
			}
		}
	}
}

// AddGuests adds the Jobs, CronJobs and claims of the other namespaces that a snapshot's locks allow.
func (c Client) AddGuests(ctx context.Context, s *diagnosis.Snapshot) error {
	if s.Namespace == "" {
		return nil
	}
	guests, hidden := sets.New[string](), sets.New[string]()
	for _, l := range s.Locks {
		guests.Insert(l.Spec.AllowedNamespaces...)
	}
	if guests.Has(v1alpha1.AnyNamespace) {
		if complete, err := c.addAllGuests(ctx, s); complete || err != nil {
			return err
		}
		hidden.Insert(v1alpha1.AnyNamespace)
	}
	for _, namespace := range sets.List(guests.Delete(s.Namespace, v1alpha1.AnyNamespace)) {
		quiet := Client{Client: c.Client, Warn: func(string, ...any) { hidden.Insert(namespace) }}
		if err := quiet.addNamespace(ctx, s, namespace); err != nil {
			return err
		}
	}
	if len(hidden) > 0 {
		c.Warn("requests from namespaces that you can't read may be omitted: %s", diagnosis.Summarize(sets.List(hidden)))
	}
	return nil
}

// addAllGuests adds the requests from all other namespaces for a snapshot's locks. It adds nothing and reports false if
// the user may not list them across the cluster.
func (c Client) addAllGuests(ctx context.Context, s *diagnosis.Snapshot) (complete bool, err error) {
	complete = true
	quiet := Client{Client: c.Client, Warn: func(string, ...any) { complete = false }}
	all := &diagnosis.Snapshot{}
	if err := quiet.addNamespace(ctx, all, metav1.NamespaceAll); err != nil || !complete {
		return false, err
	}
	removeUsers(all, func(from, lock string) bool {
		target, _ := protocol.SplitLock(lock, from)
		return from == s.Namespace || target != s.Namespace
	})
	s.Jobs = append(s.Jobs, all.Jobs...)
	s.Runs = append(s.Runs, all.Runs...)
	s.CronJobs = append(s.CronJobs, all.CronJobs...)
	s.Claims = append(s.Claims, all.Claims...)
	s.HasClaimsOf = s.HasClaimsOf.Union(all.HasClaimsOf)
	return true, nil
}

// removeUsers removes the Jobs, CronJobs and claims that match by their namespace and the lock that they name.
func removeUsers(s *diagnosis.Snapshot, match func(from, lock string) bool) {
	matchJob := func(j *batchv1.Job) bool { return match(j.Namespace, workload.LockNamedBy(j)) }
	s.Jobs = slices.DeleteFunc(s.Jobs, matchJob)
	s.Runs = slices.DeleteFunc(s.Runs, matchJob)
	s.CronJobs = slices.DeleteFunc(s.CronJobs, func(c *batchv1.CronJob) bool { return match(c.Namespace, workload.LockNamedBy(c)) })
	s.Claims = slices.DeleteFunc(s.Claims, func(c *v1alpha1.LockClaim) bool { return match(c.Namespace, c.Spec.LockName) })
}

func (c Client) addNamespace(ctx context.Context, s *diagnosis.Snapshot, namespace string) error {
	in := client.InNamespace(namespace)
	jobs, jobsErr := List[*batchv1.Job](ctx, c, &batchv1.JobList{}, BelongsInSnapshot, in)
	crons, cronsErr := List[*batchv1.CronJob](ctx, c, &batchv1.CronJobList{}, NamesLock, in)
	claims, claimsErr := List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, nil, in)
	AddJobs(s, jobs)
	s.CronJobs = append(s.CronJobs, crons...)
	s.Claims = append(s.Claims, claims...)
	s.MissesJobs = s.MissesJobs || jobsErr != nil
	if claimsErr == nil {
		s.HasClaimsOf = s.HasClaimsOf.Union(sets.New(namespace))
	}
	return cmp.Or(c.tolerate("Jobs", jobsErr), c.tolerate("CronJobs", cronsErr), c.tolerate("LockClaims", claimsErr))
}

// BelongsInSnapshot reports whether a Job names a lock, or is a run of a CronJob.
func BelongsInSnapshot(job metav1.Object) bool { return NamesLock(job) || isRun(job) }

// AddJobs adds Jobs to those of a snapshot, to its runs, or to both.
func AddJobs(s *diagnosis.Snapshot, jobs []*batchv1.Job) {
	for _, j := range jobs {
		if NamesLock(j) {
			s.Jobs = append(s.Jobs, j)
		}
		if isRun(j) {
			s.Runs = append(s.Runs, j)
		}
	}
}

func isRun(job metav1.Object) bool { return request.CronJobOf(job) != nil }

// NotFound explains that a lock does not exist.
func (c Client) NotFound(ctx context.Context, lock types.NamespacedName) error {
	if apierrors.IsNotFound(c.Get(ctx, types.NamespacedName{Name: lock.Namespace}, &corev1.Namespace{})) {
		return fmt.Errorf("namespace %q does not exist: select another with -n", lock.Namespace)
	}
	ancestors := c.Ancestors(ctx, lock)
	if len(ancestors) > 0 && protocol.LockForKey(ancestors[0], lock.Name) != nil {
		return &NotFoundError{Lock: lock, Remedy: IdleKey}
	}
	var list v1alpha1.DistLockList
	_ = c.List(ctx, &list, client.InNamespace(lock.Namespace), client.Limit(500)) // the suggestion is optional
	existing := slices.Concat(ancestors, diagnosis.Pointers(list.Items))          // the list can be incomplete
	return &NotFoundError{Lock: lock, Remedy: diagnosis.MissingLockRemedy(lock.Name, existing)}
}

// IdleKey is the Remedy of a NotFoundError for a key whose parent exists. Nothing needs to be done.
const IdleKey = "It is a per-key lock, which the controller creates when it is requested, and deletes when it is idle"

// NotFoundError means that a lock does not exist, although its namespace might.
type NotFoundError struct {
	Lock   types.NamespacedName
	Remedy string
}

// Error names the lock, and gives the remedy.
func (e *NotFoundError) Error() string {
	return fmt.Sprintf("DistLock %q does not exist in namespace %q. %s", e.Lock.Name, e.Lock.Namespace, e.Remedy)
}

// Ancestors returns the readable locks whose names precede a dot in a lock's name.
func (c Client) Ancestors(ctx context.Context, lock types.NamespacedName) (found []*v1alpha1.DistLock) {
	for name := protocol.ParentOf(lock.Name); name != ""; name = protocol.ParentOf(name) {
		l := &v1alpha1.DistLock{}
		if c.Get(ctx, types.NamespacedName{Namespace: lock.Namespace, Name: name}, l) == nil {
			found = append(found, l)
		}
	}
	return found
}
