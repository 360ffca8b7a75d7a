package linearizability

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

var (
	length  = flag.Duration("faults.time", time.Minute, "how long things fail")
	seed    = flag.Uint64("faults.seed", 0, "seed of chance; 0: a new one")
	seeds   = flag.Uint64("faults.seeds", 1, "how many seeds, one after the other, from that on")
	quiet   = flag.Duration("faults.calm", faultFreeTime, "how long the processes go on when nothing fails any more")
	only    = flag.String("faults.only", "", "classes of faults, with commas between them; by default all")
	alone   = flag.Bool("faults.alone", false, "one fault at a time, and a pause after it, so that it is seen how long each is felt")
	built   = flag.String("faults.built", "", "directory for the programs, so that the next run need not build them; by default a temporary one")
	workers = flag.Int("faults.workers", 12, "number of processes that share the locks")
)

const (
	// faultFreeTime is the default duration of the fault-free phase. After settling, the leases of dead holders have expired,
	// and a controller is the leader.
	faultFreeTime, settling = time.Minute, 25 * time.Second
	// cleanupTimeout limits the final cleanup. A deleted Job can keep its lock for a minute.
	cleanupTimeout = 2 * time.Minute
)

// The history is linearizable under all faults.
func TestLinearizability_UnderAllFaults(t *testing.T) {
	if *seed == 0 {
		*seed = uint64(time.Now().Unix())
	}
	on := prepare(t, "whole", nil)
	for i := range *seeds {
		t.Run(fmt.Sprint("seed ", *seed+i), func(t *testing.T) {
			found := run(t, scenario{on, *seed + i, *length, *quiet, cleanupTimeout, strings.Split(*only, ","), *alone})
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
	faultFreeTime  time.Duration // how long nothing fails after that
	cleanupTimeout time.Duration // the longest time until nothing is left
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
	s.keepReplicas(t)
	fixture.Must(t, s.runScenario(t.Context(), sc, into))
	var found findings
	if err := s.awaitCleanup(t.Context(), sc.cleanupTimeout); err != nil {
		found.progress = []string{err.Error()}
	}
	return s.checkHistory(t, into.all, found)
}

// keepReplicas keeps the controllers running until the test ends.
func (s *testbed) keepReplicas(t *testing.T) {
	t.Helper()
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	var all sync.WaitGroup
	for _, r := range s.replicas {
		all.Go(func() {
			if err := r.Supervise(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		stop()
		all.Wait()
	})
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
	requestFault, cancel := context.WithTimeout(ctx, sc.length)
	defer cancel()
	for i, l := range sc.faultGroups(s) {
		begin(&groups, func() error { return l.run(requestFault, faults.NewRand(sc.seed, uint64(i)), into) })
	}
	<-requestFault.Done()
	groups.Wait()
	for _, p := range s.proxies {
		p.AwaitDelayedRequests()
	}
	s.faultFreeSince = history.Now() + int64(settling)
	faults.Pause(ctx, min(sc.faultFreeTime, settling))
	s.longestWrite = s.probe(ctx, sc.faultFreeTime-settling)
	return context.Cause(ctx)
}

// probe sends periodic writes, and returns the longest latency as a measure of the machine's load.
func (s *testbed) probe(ctx context.Context, length time.Duration) (longest time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	little := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, GenerateName: "probe-"}}
	for faults.Pause(ctx, 200*time.Millisecond) {
		began := time.Now()
		_ = s.Client().Create(ctx, little.DeepCopy())
		longest = max(longest, time.Since(began))
	}
	return longest
}

const remainingObjects = "nobody works any more, and still there is"

// awaitCleanup waits until no hold, waiter, claim or unfinished Job is left.
func (s *testbed) awaitCleanup(ctx context.Context, cleanupTimeout time.Duration) error {
	left, last := "?", error(nil)
	err := wait.PollUntilContextTimeout(ctx, time.Second, cleanupTimeout, true, func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
		defer cancel()
		now, err := s.describeLeftovers(ctx)
		if last = err; err == nil {
			left = now
		}
		return err == nil && left == "", nil
	})
	if err != nil {
		return fmt.Errorf(remainingObjects+" %q: %w", left, errors.Join(err, last))
	}
	return nil
}

func (s *testbed) describeLeftovers(ctx context.Context) (string, error) {
	var claims v1alpha1.LockClaimList
	var locks v1alpha1.DistLockList
	var jobs batchv1.JobList
	var errs []error
	for _, list := range []client.ObjectList{&claims, &locks, &jobs} {
		errs = append(errs, s.Client().List(ctx, list, client.InNamespace(s.namespace)))
	}
	var left []string
	for _, l := range locks.Items {
		if len(l.Status.Holders)+len(l.Status.Queue) > 0 {
			left = append(left, fmt.Sprintf("DistLock %s with %d holders and %d waiters", l.Name, len(l.Status.Holders), len(l.Status.Queue)))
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
	return strings.Join(left, ", "), errors.Join(errs...)
}
