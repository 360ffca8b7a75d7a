package inspect

// This file reads snapshots. Each records what it lacks, so that no answer takes a missing object for a deleted one.

import (
	"cmp"
	"context"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Snapshot reads the locks of a namespace, or of all if it is empty, and everything that describes them. After an error, it has
// what could be read.
func (c Client) Snapshot(ctx context.Context, namespace string) (*diagnosis.Snapshot, error) {
	s, err := c.allLocks(ctx, namespace)
	if err != nil {
		return s, err
	}
	return s, c.complete(ctx, s)
}

// allLocks returns a snapshot that has only locks.
func (c Client) allLocks(ctx context.Context, namespace string) (*diagnosis.Snapshot, error) {
	locks, err := listKind[*v1alpha1.DistLock](ctx, c, KindLocks, namespace, matchAll)
	return &diagnosis.Snapshot{Locks: locks, Namespace: namespace, HasAllLocks: err == nil}, c.tolerate(KindLocks.Name, err)
}

// Usages reads everything that describes some locks of one namespace.
func (c Client) Usages(ctx context.Context, locks ...*v1alpha1.DistLock) (diagnosis.Usages, error) {
	s := &diagnosis.Snapshot{Locks: slices.Clone(locks), Namespace: locks[0].Namespace}
	err := c.completePart(ctx, s)
	return s.Usages(), err
}

// Usage reads only the objects that name one lock.
func (c Client) Usage(ctx context.Context, l *v1alpha1.DistLock) (*diagnosis.Usage, error) {
	s := &diagnosis.Snapshot{Locks: []*v1alpha1.DistLock{l}, Namespace: l.Namespace}
	err := c.addUsers(ctx, s)
	return s.Usages().Of(l), err
}

// complete adds the requests for a snapshot's locks, their pods, and the overdue orphans.
func (c Client) complete(ctx context.Context, s *diagnosis.Snapshot) error {
	if err := c.addUsers(ctx, s); err != nil {
		return err
	}
	c.addPods(ctx, s)
	c.addOverdue(ctx, s)
	return nil
}

// completePart is complete for a snapshot with only some locks. It also adds the other locks that these depend on.
func (c Client) completePart(ctx context.Context, s *diagnosis.Snapshot) error {
	if err := c.addKeys(ctx, s); err != nil {
		return err
	}
	if err := c.complete(ctx, s); err != nil {
		return err
	}
	if s.Namespace != metav1.NamespaceAll {
		c.addKeptLocks(ctx, s)
	}
	return nil
}

// addKeys adds the busy and the detached keys of a snapshot's parents.
func (c Client) addKeys(ctx context.Context, s *diagnosis.Snapshot) error {
	known, parents := sets.New[types.UID](), map[types.NamespacedName]*v1alpha1.DistLock{}
	for _, l := range s.Locks {
		known.Insert(l.UID)
		if l.Spec.PerKey {
			parents[keyOf(l)] = l
		}
	}
	if len(parents) == 0 {
		return nil
	}
	keys, err := listKind[*v1alpha1.DistLock](ctx, c, KindLocks, s.Namespace, func(o metav1.Object) bool {
		l := o.(*v1alpha1.DistLock)
		parent := parents[protocol.ParentKey(keyOf(l))]
		return parent != nil && !known.Has(l.UID) && (diagnosis.IsBusyKey(l) || protocol.IsDetachedKey(l, parent))
	})
	s.Locks = append(s.Locks, keys...)
	s.HasKeys = err == nil
	return c.tolerate("the keys", err)
}

func keyOf(l *v1alpha1.DistLock) types.NamespacedName {
	return types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
}

// addUsers adds the Jobs, CronJobs and claims of a snapshot's namespace, and those of its guests.
func (c Client) addUsers(ctx context.Context, s *diagnosis.Snapshot) error {
	if err := c.addNamespace(ctx, s, s.Namespace); err != nil {
		return err
	}
	return c.addGuests(ctx, s)
}

// addPods adds the gated pods of the namespaces whose Jobs hold a snapshot's locks, or are in their stored queues. It gives no
// warning, because Diagnose reports for each holder if its pods can't be read.
func (c Client) addPods(ctx context.Context, s *diagnosis.Snapshot) {
	namespaces := sets.New[string]()
	for _, l := range s.Locks {
		for _, ref := range protocol.RefsIn(l.Status) {
			if protocol.IsJob(ref) {
				namespaces.Insert(protocol.NamespaceOf(ref, l.Namespace))
			}
		}
	}
	if s.Namespace == metav1.NamespaceAll && len(namespaces) > 0 {
		namespaces = sets.New(metav1.NamespaceAll)
	}
	for _, namespace := range sets.List(namespaces) {
		pods, err := listKind[*corev1.Pod](ctx, c, KindPods, namespace, matchAll)
		if err == nil {
			s.Pods = append(s.Pods, pods...)
			s.HasPodsOf = append(s.HasPodsOf, namespace)
			c.addEndedPods(ctx, s, namespace)
		}
	}
}

// addEndedPods adds the terminated pods of a namespace that a snapshot needs to diagnose its holders as Diagnose does. It sends
// no request unless a Job still counts a pod that has ended.
func (c Client) addEndedPods(ctx context.Context, s *diagnosis.Snapshot, namespace string) {
	const jobsPerRequest = 100 // the selector is part of the URL
	isElsewhere := func(j *batchv1.Job) bool { return namespace != metav1.NamespaceAll && j.Namespace != namespace }
	for jobs := range slices.Chunk(slices.DeleteFunc(s.JobsWithEndedPods(), isElsewhere), jobsPerRequest) {
		pods, err := c.podsOfJobs(ctx, namespace, jobs...)
		if err != nil { // such a Job then looks as it does while its pod is running
			return
		}
		s.Pods = append(s.Pods, diagnosis.Pointers(pods)...)
	}
}

// addKeptLocks adds the locks that a snapshot's waiters hold, and those that their waiters hold in turn, so that a
// wait cycle is found from any of its locks. A lock that can't be read is left out.
func (c Client) addKeptLocks(ctx context.Context, s *diagnosis.Snapshot) {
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
			if known.Has(name) {
				continue
			}
			known.Insert(name)
			if l, err := c.lock(ctx, types.NamespacedName{Namespace: s.Namespace, Name: name}); err == nil {
				s.Locks = append(s.Locks, l)
			}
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

// manyGuests is the number of namespaces from which one list across the cluster replaces those of each.
const manyGuests = 8

// addGuests adds the requests for a snapshot's locks from the other namespaces that these allow or refer to.
func (c Client) addGuests(ctx context.Context, s *diagnosis.Snapshot) error {
	if s.Namespace == metav1.NamespaceAll {
		return nil
	}
	guests := sets.New[string]()
	for _, l := range s.Locks {
		guests.Insert(l.Spec.AllowedNamespaces...)
		for _, ref := range protocol.RefsIn(l.Status) {
			guests.Insert(protocol.NamespaceOf(ref, l.Namespace))
		}
	}
	guests.Delete(s.Namespace)
	var hidden []string
	if guests.Has(v1alpha1.AnyNamespace) || len(guests) >= manyGuests {
		all, complete, err := c.readGuest(ctx, metav1.NamespaceAll, s.Namespace)
		if complete || err != nil {
			merge(s, all)
			return err
		}
	}
	for _, namespace := range sets.List(guests) {
		guest, complete := &diagnosis.Snapshot{MissesJobs: true, MissesCronJobs: true, MissesClaims: true}, false
		if namespace != v1alpha1.AnyNamespace {
			var err error
			if guest, complete, err = c.readGuest(ctx, namespace, s.Namespace); err != nil {
				return err
			}
		}
		merge(s, guest)
		if !complete {
			hidden = append(hidden, namespace)
		}
	}
	if len(hidden) > 0 {
		c.Warn("requests from namespaces that you can't read may be omitted: %s", diagnosis.Summarize(hidden))
	}
	return nil
}

// readGuest reads the requests from one other namespace, or from all others, for the locks of a host.
func (c Client) readGuest(ctx context.Context, namespace, host string) (guest *diagnosis.Snapshot, complete bool, err error) {
	guest, complete = &diagnosis.Snapshot{}, true
	c.Warn = func(string, ...any) { complete = false }
	err = c.addNamespace(ctx, guest, namespace)
	removeUsers(guest, func(from, lock string) bool {
		target, _ := protocol.SplitLock(lock, from)
		return from == host || target != host
	})
	return guest, complete, err
}

// merge adds the requests of another snapshot.
func merge(s, other *diagnosis.Snapshot) {
	s.Jobs = append(s.Jobs, other.Jobs...)
	s.Runs = append(s.Runs, other.Runs...)
	s.CronJobs = append(s.CronJobs, other.CronJobs...)
	s.Claims = append(s.Claims, other.Claims...)
	s.HasJobsOf = append(s.HasJobsOf, other.HasJobsOf...)
	s.HasClaimsOf = append(s.HasClaimsOf, other.HasClaimsOf...)
	s.MissesJobs = s.MissesJobs || other.MissesJobs
	s.MissesCronJobs = s.MissesCronJobs || other.MissesCronJobs
	s.MissesClaims = s.MissesClaims || other.MissesClaims
}

// removeUsers removes the Jobs, CronJobs and claims that match by their namespace and the lock that they name. It keeps all runs
// of the remaining CronJobs.
func removeUsers(s *diagnosis.Snapshot, match func(from, lock string) bool) {
	matchJob := func(j *batchv1.Job) bool { return match(j.Namespace, workload.LockNamedBy(j)) }
	s.Jobs = slices.DeleteFunc(s.Jobs, matchJob)
	s.CronJobs = slices.DeleteFunc(s.CronJobs, func(c *batchv1.CronJob) bool { return match(c.Namespace, workload.LockNamedBy(c)) })
	s.Claims = slices.DeleteFunc(s.Claims, func(c *v1alpha1.LockClaim) bool { return match(c.Namespace, c.Spec.LockName) })
	remaining := sets.New[types.UID]()
	for _, c := range s.CronJobs {
		remaining.Insert(c.UID)
	}
	s.Runs = slices.DeleteFunc(s.Runs, func(j *batchv1.Job) bool { return matchJob(j) && !remaining.Has(request.CronJobOf(j).UID) })
}

// addNamespace adds the Jobs, CronJobs and claims of a namespace, or of all if it is empty.
func (c Client) addNamespace(ctx context.Context, s *diagnosis.Snapshot, namespace string) error {
	jobs, jobsErr := listKind[*batchv1.Job](ctx, c, KindJobs, namespace, matchAll)
	crons, cronsErr := listKind[*batchv1.CronJob](ctx, c, KindCronJobs, namespace, matchAll)
	claims, claimsErr := listKind[*v1alpha1.LockClaim](ctx, c, KindClaims, namespace, matchAll)
	read := &diagnosis.Snapshot{CronJobs: crons, Claims: claims, MissesJobs: jobsErr != nil, MissesCronJobs: cronsErr != nil, MissesClaims: claimsErr != nil}
	for _, j := range jobs {
		if NamesLock(j) {
			read.Jobs = append(read.Jobs, j)
		}
		if isRun(j) {
			read.Runs = append(read.Runs, j)
		}
	}
	if jobsErr == nil {
		read.HasJobsOf = diagnosis.Namespaces{namespace}
	}
	if claimsErr == nil {
		read.HasClaimsOf = diagnosis.Namespaces{namespace}
	}
	merge(s, read)
	return cmp.Or(c.tolerate(KindJobs.Name, jobsErr), c.tolerate(KindCronJobs.Name, cronsErr), c.tolerate(KindClaims.Name, claimsErr))
}

// addWorkload adds a Job or CronJob that a snapshot lacks, because its lock does not allow its namespace or the user may not list it.
func addWorkload(s *diagnosis.Snapshot, object metav1.Object) {
	switch o := object.(type) {
	case *batchv1.Job:
		if !slices.ContainsFunc(s.Jobs, func(other *batchv1.Job) bool { return other.UID == o.UID }) {
			s.Jobs = append(s.Jobs, o)
		}
	case *batchv1.CronJob:
		if !slices.ContainsFunc(s.CronJobs, func(other *batchv1.CronJob) bool { return other.UID == o.UID }) {
			s.CronJobs = append(s.CronJobs, o)
		}
	}
}

// belongsInSnapshot reports whether a Job names a lock, or is a run of a CronJob.
func belongsInSnapshot(job metav1.Object) bool { return NamesLock(job) || isRun(job) }

func isRun(job metav1.Object) bool { return request.CronJobOf(job) != nil }
