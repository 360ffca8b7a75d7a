package linearizability

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

var (
	length  = flag.Duration("faults.time", faultTime, "how long things fail")
	seed    = flag.Uint64("faults.seed", 0, "the first seed; except with -faults.guards, 0 selects a new one")
	seeds   = flag.Uint64("faults.seeds", 1, "how many seeds, one after the other, from that on")
	quiet   = flag.Duration("faults.calm", faultFreeTime, "how long the processes go on after the recovery from the last fault")
	only    = flag.String("faults.only", "", "classes of faults, with commas between them; by default all")
	alone   = flag.Bool("faults.alone", false, "one fault at a time, and a pause after it, so that it is seen how long each is felt")
	workers = flag.Int("faults.workers", min(3*runtime.GOMAXPROCS(0), 12), "number of processes that share the locks; by default three per CPU, and at most 12")
)

const (
	// faultTime is the default duration of the faults.
	faultTime = 45 * time.Second
	// settling is the least time between the last fault and the fault-free phase. With it, the shorter bound of that
	// phase is never reached before the bound of a recovery.
	settling = maxRecoveryTime - maxIdleTime
	// stepTimeout limits each step that the run waits for. A deleted Job can keep its lock for a minute, and an informer
	// can back off for as long.
	stepTimeout = 3 * time.Minute
	// probe is the lock that shows whether the controller has recovered.
	probe = "probe"
)

// The history is linearizable under all faults.
func TestLinearizability_UnderAllFaults(t *testing.T) {
	if *seed == 0 {
		*seed = uint64(time.Now().Unix())
	}
	on := prepare(t, filepath.Join(env.Root(t), "bin", "faults-programs"), nil) // the next run need not link them again
	for i := range *seeds {
		t.Run(fmt.Sprint("seed ", *seed+i), func(t *testing.T) {
			found := run(t, scenario{on, *seed + i, *length, *quiet, stepTimeout + touchTime, strings.Split(*only, ","), *alone})
			for _, broken := range found.all() {
				t.Error(broken)
			}
			if verdict := found.verdict(); verdict != "" {
				t.Errorf("verdict: seed %d: %s", *seed+i, verdict) // hack/faults.sh repeats this line
			}
		})
	}
}

// scenario configures a run.
type scenario struct {
	infrastructure

	seed           uint64
	length         time.Duration // how long faults happen
	faultFreeTime  time.Duration // how long the workers continue after the recovery
	cleanupTimeout time.Duration // the longest time until the controller recovers, or nothing is left
	classes        []string      // the classes of faults; "": all
	alone          bool          // one fault at a time
}

// faultGroups returns the groups with the faults of this scenario.
func (sc scenario) faultGroups(s *testbed) (groups []*faultGroup) {
	one := &faultGroup{meanInterval: 20 * time.Second} // an election takes this long
	for _, l := range s.faultGroups() {
		if !slices.Contains(sc.classes, "") {
			l.faults = slices.DeleteFunc(l.faults, func(f fault) bool { return !slices.Contains(sc.classes, f.class) })
			l.meanInterval = min(l.meanInterval, lease) // fewer fault classes can be injected more often
		}
		one.faults = append(one.faults, l.faults...)
		if len(l.faults) > 0 {
			groups = append(groups, l)
		}
	}
	if sc.alone {
		return []*faultGroup{one}
	}
	return groups
}

// run runs a scenario, and returns its findings.
func run(t *testing.T, sc scenario) findings {
	t.Helper()
	s, into := newTestbed(t, sc), &record{}
	for _, r := range s.replicas {
		fixture.Must(t, r.Start(t.Context()))
		t.Cleanup(func() { fixture.Must(t, r.Stop()) })
	}
	var found findings
	if err := s.runScenario(t.Context(), sc, into); errors.Is(err, errNoRecovery) {
		found.progress = append(found.progress, err.Error())
	} else if err != nil {
		found.incomplete = append(found.incomplete, err.Error()) // the history so far must still be safe
	}
	if err := s.awaitCleanup(t.Context(), sc.cleanupTimeout); err != nil {
		found.progress = append(found.progress, err.Error())
	}
	return s.checkHistory(t, into.all, found)
}

// runScenario runs the workers during the faults, and through the fault-free phase that follows.
func (s *testbed) runScenario(ctx context.Context, sc scenario, into *record) error {
	ctx, stop := context.WithCancelCause(ctx)
	var parts, groups sync.WaitGroup
	defer parts.Wait()
	defer stop(nil)
	begin := func(group *sync.WaitGroup, part func() error) {
		group.Go(func() {
			if err := part(); err != nil {
				stop(err)
			}
		})
	}
	for _, w := range slices.Concat(s.workers, s.commands) {
		begin(&parts, func() error { return w.Supervise(ctx) })
	}
	parts.Go(func() { s.createJobs(ctx, faults.NewRand(sc.seed, 1001)) })
	parts.Go(func() { s.ticks = s.tick(ctx) })
	starting, cancel := context.WithTimeout(ctx, sc.cleanupTimeout)
	defer cancel()
	s.awaitSession(starting) // by then, every program is working
	requestFault, cancel := context.WithTimeout(ctx, sc.length)
	defer cancel()
	for i, l := range sc.faultGroups(s) {
		begin(&groups, func() error { return l.run(requestFault, faults.NewRand(sc.seed, uint64(i)), into) })
	}
	<-requestFault.Done()
	groups.Wait()
	faults.Pause(ctx, settling)
	if err := s.awaitController(ctx, sc.cleanupTimeout); err != nil {
		stop(fmt.Errorf("%w: %w", errNoRecovery, err))
		return context.Cause(ctx)
	}
	s.faultFree.from = history.Now()
	faults.Pause(ctx, sc.faultFreeTime)
	for _, p := range s.proxies {
		p.AwaitDelayedRequests()
	}
	s.faultFree.to = history.Now()
	return context.Cause(ctx)
}

// tick sends periodic writes until ctx ends, and returns those that succeeded.
func (s *testbed) tick(ctx context.Context) (ticks []tick) {
	for faults.Pause(ctx, tickInterval) {
		empty := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, GenerateName: "tick-"}}
		sent := history.Now()
		if s.Client().Create(ctx, empty) == nil {
			revision, _ := strconv.ParseInt(empty.ResourceVersion, 10, 64)
			ticks = append(ticks, tick{period{sent, history.Now()}, revision})
		}
	}
	return ticks
}

var errNoRecovery = errors.New("the controller has not recovered from the faults")

// awaitController waits until the controller sees new claims and Jobs again. After an outage, its informers back off for
// a random time.
func (s *testbed) awaitController(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: probe, Labels: map[string]string{history.WorkerLabel: probe}},
		Spec:       v1alpha1.LockClaimSpec{LockName: probe},
	}
	for i, request := range []client.Object{claim, fixture.Job(s.namespace, probe, probe, "true")} {
		if err := s.create(ctx, request); err != nil {
			return err
		}
		err := fixture.Retry(ctx, func(ctx context.Context) error {
			var l v1alpha1.DistLock
			err := s.Client().Get(ctx, client.ObjectKeyFromObject(claim), &l)
			if len(l.Status.Holders)+len(l.Status.Queue) <= i {
				return errors.Join(fmt.Errorf("it ignores a new %T", request), err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	_ = s.Client().Delete(ctx, claim) // or else awaitCleanup does
	return nil
}

// awaitCleanup waits until no hold, waiter, claim or unfinished Job is left, and a replica leads.
func (s *testbed) awaitCleanup(ctx context.Context, timeout time.Duration) error {
	return fixture.RetryWithin(ctx, timeout, func(context.Context) error { return s.findLeftovers(ctx) })
}

// touchTime is how long the controller can take to end a stall of the Job controller, which a fault can cause
// (TestOutage_JobControllerMissesPod).
const touchTime = 6 * time.Minute

// findLeftovers returns an error that lists what remains. It deletes the workers' claims without a lease, which nothing
// else would end.
func (s *testbed) findLeftovers(ctx context.Context) error {
	errs := []error{s.Client().DeleteAllOf(ctx, &v1alpha1.LockClaim{}, client.InNamespace(s.namespace), client.HasLabels{history.WorkerLabel})}
	var claims v1alpha1.LockClaimList
	var locks v1alpha1.DistLockList
	var jobs batchv1.JobList
	for _, list := range []client.ObjectList{&claims, &locks, &jobs} {
		errs = append(errs, s.Client().List(ctx, list, client.InNamespace(s.namespace)))
	}
	var left []string
	for _, l := range locks.Items {
		if len(l.Status.Holders)+len(l.Status.Queue) > 0 {
			left = append(left, fmt.Sprintf("DistLock %s with %d holders and %d waiters", l.Name, len(l.Status.Holders), len(l.Status.Queue)))
		}
		if slices.ContainsFunc(l.Status.Holders, hasLease) {
			errs = append(errs, fmt.Errorf("DistLock %s: %w", l.Name, errLeaseRemains))
		}
	}
	for _, c := range claims.Items {
		left = append(left, "LockClaim "+c.Name)
	}
	for _, j := range jobs.Items {
		if !fixture.Finished(&j) {
			left = append(left, "Job "+j.Name)
		}
	}
	if faults.Leader(ctx, s.replicas) == nil {
		errs = append(errs, errNoLeader)
	}
	if len(left) > 0 {
		errs = append(errs, fmt.Errorf("the workers have stopped, and these remain: %s", strings.Join(left, ", ")))
	}
	return errors.Join(errs...)
}

func hasLease(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds != nil }
