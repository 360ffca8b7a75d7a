package admin

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/evidence"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// maxSingleReads is the number of locks above which rerun lists the locks and histories of the namespace.
const maxSingleReads = 10

// rerunSources reads the evidence about CronJobs, and each object only once.
type rerunSources struct {
	cluster *cli.Cluster
	jobs    map[string][]*batchv1.Job // by the name of their CronJob
	// locks and histories have nil for an object that is absent or unreadable.
	locks     map[types.NamespacedName]*v1alpha1.DistLock
	histories map[types.NamespacedName]*v1alpha1.LockHistory
}

func newRerunSources(c *cli.Cluster) *rerunSources {
	return &rerunSources{
		cluster: c, jobs: map[string][]*batchv1.Job{},
		locks: map[types.NamespacedName]*v1alpha1.DistLock{}, histories: map[types.NamespacedName]*v1alpha1.LockHistory{},
	}
}

// readOne returns the evidence about one CronJob. named is a Job that was read before, or nil. It needs no permission to list Jobs.
func (s *rerunSources) readOne(ctx context.Context, cronJob *batchv1.CronJob, named *batchv1.Job) (*evidence.Runs, error) {
	err := s.listJobs(ctx, []*batchv1.CronJob{cronJob})
	switch {
	case apierrors.IsForbidden(err):
		s.cluster.Infof("the other Jobs of CronJob %q were not checked: %v", cronJob.Name, err)
	case err != nil:
		return nil, err
	}
	if named != nil && !slices.ContainsFunc(s.jobs[cronJob.Name], func(j *batchv1.Job) bool { return j.UID == named.UID }) {
		s.jobs[cronJob.Name] = append(s.jobs[cronJob.Name], named)
	}
	return s.collect(ctx, cronJob)
}

// prepare reads what several CronJobs need in few requests. Call it before collect.
func (s *rerunSources) prepare(ctx context.Context, cronJobs []*batchv1.CronJob) error {
	if err := s.listJobs(ctx, cronJobs); err != nil {
		return err
	}
	wanted := sets.New[types.NamespacedName]()
	for _, cronJob := range cronJobs {
		wanted.Insert(workload.LocksNamedBy(cronJob)...)
	}
	if wanted.Len() <= maxSingleReads {
		return nil
	}
	err := s.listLocks(ctx, wanted)
	if apierrors.IsForbidden(err) || meta.IsNoMatchError(err) { // collect reads what is lacking
		return nil
	}
	return err
}

func (s *rerunSources) listJobs(ctx context.Context, cronJobs []*batchv1.CronJob) error {
	names := sets.New[string]()
	for _, cronJob := range cronJobs {
		names.Insert(cronJob.Name)
	}
	isRun := func(job metav1.Object) bool {
		owner := request.CronJobOf(job)
		return owner != nil && names.Has(owner.Name)
	}
	jobs, err := inspect.List[*batchv1.Job](ctx, s.cluster, &batchv1.JobList{}, isRun, s.cluster.NamespaceOption(false))
	for _, job := range jobs {
		name := request.CronJobOf(job).Name
		s.jobs[name] = append(s.jobs[name], job)
	}
	return err
}

func (s *rerunSources) listLocks(ctx context.Context, wanted sets.Set[types.NamespacedName]) error {
	c := s.cluster
	isWanted := func(o metav1.Object) bool { return wanted.Has(c.Key(o.GetName())) }
	locks, err := inspect.List[*v1alpha1.DistLock](ctx, c, &v1alpha1.DistLockList{}, isWanted, c.NamespaceOption(false))
	if err != nil {
		return err
	}
	for _, lock := range locks {
		s.locks[c.Key(lock.Name)] = lock
	}
	histories, err := inspect.List[*v1alpha1.LockHistory](ctx, c, &v1alpha1.LockHistoryList{}, isWanted, c.NamespaceOption(false))
	if err != nil {
		return err
	}
	for key := range s.locks {
		s.histories[key] = nil
	}
	for _, history := range histories {
		if lock := s.locks[c.Key(history.Name)]; lock != nil && inspect.IsHistoryOf(history, lock) {
			s.histories[c.Key(history.Name)] = history
		}
	}
	return nil
}

// collect returns the evidence about a CronJob whose Jobs have been listed.
func (s *rerunSources) collect(ctx context.Context, cronJob *batchv1.CronJob) (runs *evidence.Runs, err error) {
	sources := evidence.Sources{CronJob: cronJob, Jobs: s.jobs[cronJob.Name]}
	if keys := workload.LocksNamedBy(cronJob); len(keys) > 0 {
		sources.Lock, err = s.lock(ctx, keys[0])
	}
	if sources.Lock != nil {
		sources.History, err = s.history(ctx, sources.Lock)
	}
	if err != nil {
		return nil, err
	}
	sources.Now = s.cluster.Clock.Now()
	return evidence.Collect(sources), nil
}

// lock returns a lock, or nil if it is absent or unreadable. For an idle key, it returns the lock that the controller will create.
func (s *rerunSources) lock(ctx context.Context, key types.NamespacedName) (*v1alpha1.DistLock, error) {
	if lock, wasRead := s.locks[key]; wasRead {
		return lock, nil
	}
	lock := &v1alpha1.DistLock{}
	err := s.cluster.Get(ctx, key, lock)
	switch {
	case notfound.IsObject(err):
		lock, err = s.futureKey(ctx, key)
	case apierrors.IsForbidden(err):
		s.cluster.Infof("DistLock %q was not checked: %v", key.Name, err)
		lock, err = nil, nil
	}
	if err != nil {
		return nil, err
	}
	s.locks[key] = lock
	return lock, nil
}

func (s *rerunSources) futureKey(ctx context.Context, key types.NamespacedName) (future *v1alpha1.DistLock, err error) {
	var parent *v1alpha1.DistLock
	if name := protocol.ParentOf(key.Name); name != "" {
		parent, err = s.lock(ctx, types.NamespacedName{Namespace: key.Namespace, Name: name})
	}
	if parent != nil {
		future = protocol.LockForKey(parent, key.Name)
	}
	if future != nil {
		future.CreationTimestamp = metav1.NewTime(s.cluster.Clock.Now())
		s.histories[key] = nil
	}
	return future, err
}

func (s *rerunSources) history(ctx context.Context, lock *v1alpha1.DistLock) (history *v1alpha1.LockHistory, err error) {
	key := client.ObjectKeyFromObject(lock)
	history, wasRead := s.histories[key]
	if !wasRead {
		history, err = s.cluster.Inspector().History(ctx, lock)
		s.histories[key] = history
	}
	return history, err
}
