// Package soak runs the controller for a long time under injected faults. Package invariants checks the result
// independently.
package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

var (
	duration = flag.Duration("soak.time", 70*time.Second, "how long leaders are killed")
	calm     = flag.Duration("soak.calm", 20*time.Second, "how long they live after that, to see whether they grow; requests fail all the same")
	killing  = flag.Duration("soak.kill", 20*time.Second, "mean time between two kills of the leader")
	locks    = flag.Int("soak.locks", 10, "number of locks")
	cronJobs = flag.Int("soak.cronjobs", 100, "number of CronJobs, each due every minute")
	seed     = flag.Uint64("soak.seed", 1, "seed of chance")
	limited  = flag.Bool("soak.default-rate-limit", false, "give kube-controller-manager the default rate limit of Kubernetes")
	dir      = flag.String("soak.dir", "", "directory for data and logs, which are kept; by default a temporary one")
)

const (
	// disconnectInterval is the average interval at which all connections are closed.
	disconnectInterval = 45 * time.Second
	// waitTimeout limits the final waits.
	waitTimeout = 5 * time.Minute
)

// soak is one run of the test.
type soak struct {
	*env.Env
	namespace  string
	startTime  time.Time
	watcher    *invariants.Watcher
	workload   workload
	admin      *faults.Admin
	proxies    []*faults.Proxy   // one for the replicas that may lead, and one for the standby
	replicas   []*faults.Replica // two candidates for leader, and a standby that is never killed
	gauges     *gauges
	tally      *tally
	violations []string
	checked    int
	kills      int
	freezes    int
}

// The invariants hold while leaders are killed and requests fail.
func TestSoak_InvariantsUnderFaults(t *testing.T) {
	ctrl.SetLogger(logr.Discard())
	fixture.Timeout = waitTimeout
	s, err := newSoak(t.Context())
	fixture.Must(t, err)
	t.Cleanup(func() {
		if err := s.stop(); err != nil {
			t.Error(err)
		}
	})
	fixture.Must(t, s.run(t))
	s.checkResults(t)
}

func newSoak(ctx context.Context) (*soak, error) {
	e, err := env.Start(ctx, env.Pods, func(o *cluster.Options) {
		o.Dir = *dir
		o.PodSeed = *seed
		if *limited {
			env.WithDefaultRateLimit(o)
		}
	})
	if err != nil {
		return nil, err
	}
	s := &soak{Env: e, tally: newTally()}
	if err := s.setUp(ctx); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

func (s *soak) setUp(ctx context.Context) error {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "soak-"}}
	if err := s.Client().Create(ctx, ns); err != nil {
		return err
	}
	s.namespace = ns.Name
	s.admin = &faults.Admin{Client: s.Client(), Namespace: s.namespace, Rand: faults.NewRand(*seed, 2)}
	s.workload = workload{client: s.Client(), namespace: s.namespace, locks: *locks, cronJobs: *cronJobs}
	if err := s.addReplicas(ctx); err != nil {
		return err
	}
	s.gauges = &gauges{client: s.Client(), namespace: s.namespace, replicas: s.replicas}
	return nil
}

func (s *soak) addReplicas(ctx context.Context) error {
	direct, err := s.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return err
	}
	for i := range 2 {
		p, err := faults.NewProxy(s.Config(), faults.NewRand(*seed, uint64(3+i)))
		if err != nil {
			return err
		}
		s.proxies = append(s.proxies, p)
	}
	s.proxies[1].BlockLeaderElection()
	for i, name := range []string{"a", "b", "standby"} {
		kubeconfig, p := filepath.Join(s.Dir(), "kubeconfig-"+name), s.proxies[i/2]
		if err := p.Kubeconfig(direct, kubeconfig, p.Address()); err != nil {
			return err
		}
		r, err := faults.NewReplica(ctx, s.Cluster, faults.ReplicaOptions{Name: name, Kubeconfig: kubeconfig})
		if err != nil {
			return err
		}
		s.replicas = append(s.replicas, r)
	}
	return nil
}

func (s *soak) stop() error {
	for _, p := range s.proxies {
		p.Stop()
	}
	return s.Stop()
}

// run runs the whole test. It returns when all Jobs have ended and all versions are
// checked.
func (s *soak) run(t *testing.T) error {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	var err error
	s.watcher, err = invariants.Watch(ctx, s.Client(), s.namespace, func(b string) {
		s.violations = append(s.violations, b)
		t.Errorf("%s after %s: %s", time.Now().Format(time.TimeOnly), time.Since(s.startTime).Round(time.Second), b)
	}, s.tally.count)
	if err != nil {
		return err
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	defer cancel(nil)
	for _, part := range append([]func(context.Context) error{s.gauges.read}, s.supervisors()...) {
		parts.Go(func() {
			if err := part(ctx); err != nil {
				cancel(err)
			}
		})
	}
	if err := s.workload.create(ctx); err != nil {
		return err
	}
	faults.Pause(ctx, time.Until(time.Now().Truncate(time.Minute).Add(time.Minute))) // until the first Jobs are created
	s.startTime = time.Now()
	if err := s.injectFaults(ctx, t); err != nil {
		return err
	}
	faults.Pause(ctx, *calm)
	return s.settle(ctx)
}

func (s *soak) supervisors() []func(context.Context) error {
	var all []func(context.Context) error
	for _, r := range s.replicas {
		all = append(all, r.Supervise)
	}
	return all
}

// injectFaults kills leaders, closes connections, and performs administrative actions.
func (s *soak) injectFaults(ctx context.Context, t *testing.T) error {
	ctx, cancel := context.WithTimeout(ctx, *duration)
	defer cancel()
	var parts sync.WaitGroup
	parts.Go(func() {
		for ctx.Err() == nil {
			faults.Pause(ctx, s.admin.Rand.Duration(2*disconnectInterval))
			s.proxies[s.admin.Rand.IntN(len(s.proxies))].CutAll()
		}
	})
	var adminErr error
	parts.Go(func() {
		for adminErr == nil && faults.Pause(ctx, s.admin.Rand.Duration(2*time.Second)) {
			if err := s.admin.RandomAction(ctx); ctx.Err() == nil {
				adminErr = err
			}
		}
	})
	parts.Go(func() { s.killLeaders(ctx, t) })
	parts.Wait()
	return adminErr
}

// killLeaders repeatedly kills the leader, and occasionally freezes the next one for longer than its lease.
func (s *soak) killLeaders(ctx context.Context, t *testing.T) {
	for ctx.Err() == nil {
		faults.Pause(ctx, *killing/2+s.admin.Rand.Duration(*killing)) // so this is not always at the same second as the new Jobs
		if r := s.leader(ctx); r != nil {
			r.Kill()
			s.kills++
			s.progress(t)
		}
		if r := s.leader(ctx); r != nil && s.kills%4 == 0 {
			r.Freeze(ctx, 20*time.Second)
			s.freezes++
		}
	}
}

// leader waits for a leader. It returns nil when ctx ends.
func (s *soak) leader(ctx context.Context) *faults.Replica {
	for ctx.Err() == nil {
		if r := faults.Leader(ctx, s.replicas); r != nil {
			return r
		}
		faults.Pause(ctx, 200*time.Millisecond)
	}
	return nil
}

func (s *soak) progress(t *testing.T) {
	runs, _ := s.tally.finishedRuns()
	grants, least := s.tally.granted(*locks)
	errs, _ := faults.Injected(s.proxies...)
	t.Logf("%s: %d Jobs ended, %d grants (the least on a lock: %d), %d kills, %d faults", time.Since(s.startTime).Round(time.Second), runs, grants, least, s.kills, errs)
}

// settle stops new Jobs. It returns when all Jobs have ended, all locks are free, and all
// versions are checked.
func (s *soak) settle(ctx context.Context) error {
	if err := s.workload.suspend(ctx); err != nil {
		return err
	}
	var left string
	err := fixture.Poll(ctx, func(ctx context.Context) (_ bool, err error) {
		left, err = s.describeUnfinished(ctx)
		return left == "", err
	})
	if err != nil {
		return fmt.Errorf("no more Jobs are created, but these remain: %s: %w", left, errors.Join(err, context.Cause(ctx)))
	}
	s.checked, err = s.watcher.Finish(ctx)
	return err
}

// describeUnfinished describes the Jobs and holds that have not ended.
func (s *soak) describeUnfinished(ctx context.Context) (string, error) {
	var all v1alpha1.DistLockList
	if err := s.Client().List(ctx, &all, client.InNamespace(s.namespace)); err != nil {
		return "", err
	}
	for _, l := range all.Items {
		if len(l.Status.Holders)+len(l.Status.Queue) > 0 {
			return fmt.Sprintf("DistLock %s is not at rest%s", l.Name, s.gauges.holders(ctx, &l)), nil
		}
	}
	var jobs batchv1.JobList
	if err := s.Client().List(ctx, &jobs, client.InNamespace(s.namespace)); err != nil {
		return "", err
	}
	for i := range jobs.Items {
		if !fixture.Finished(&jobs.Items[i]) {
			return fmt.Sprintf("Job %s has not ended%s", jobs.Items[i].Name, describe(&jobs.Items[i])), nil
		}
	}
	return "", nil
}

// checkResults prints a summary, and fails the test for any finding. Invariant violations have already failed it.
func (s *soak) checkResults(t *testing.T) {
	runs, pods := s.tally.finishedRuns()
	grants, least := s.tally.granted(*locks)
	failures, kinds := faults.Injected(s.proxies...)
	stalled, stall := s.gauges.longestStall()
	t.Logf("%d locks, %d CronJobs, seed %d, %s", *locks, *cronJobs, *seed, time.Since(s.startTime).Round(time.Second))
	t.Logf("%d Jobs ended, %d pods, %d grants, on each lock at least %d", runs, pods, grants, least)
	t.Logf("%d kills of the leader, %d times frozen; the replicas ended %d, %d and %d times", s.kills, s.freezes, s.replicas[0].Ended(), s.replicas[1].Ended(), s.replicas[2].Ended())
	t.Logf("%d faults: %s", failures, kinds)
	t.Logf("by the administrator: %s", s.admin)
	t.Logf("longest without a grant while some waited: %s, on %s", stall.Round(time.Second), stalled)
	for _, note := range s.gauges.notes {
		t.Log(note)
	}
	t.Logf("%d stored versions checked, %d violations", s.checked, len(s.violations))
	for _, r := range s.replicas {
		first, last, lived, grown := s.gauges.growth(r)
		t.Logf("replica %s, as it has been for the last %s: first %s; last %s", r.Name, lived, first, last)
		if grown {
			t.Errorf("replica %s has grown", r.Name)
		}
		for _, p := range r.Panics() {
			t.Error(p)
		}
	}
	if least == 0 || s.kills == 0 || failures == 0 {
		t.Error("some lock was never granted, or no leader was killed, or no request failed")
	}
	if stall > stuckAfter {
		t.Errorf("DistLock %s was not granted for %s while some waited", stalled, stall)
	}
}
