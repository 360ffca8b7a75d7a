package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/lock"
)

// In these clusters, each lock that Jobs request has one running Job, and the other Jobs wait.
const (
	idleLocks, idleJobs   = 20, 100
	sizeLocks, sizeJobs   = 1000, 5000
	scaleLocks, scaleJobs = 10000, 20000
	// scaleHeld of the scaleLocks are held by applications, and as many by Jobs.
	scaleHeld = 1000
	// unrelatedObjects is the number of Jobs without a lock, and of pods.
	unrelatedObjects = 20000
	// idleFor is how long the writes of an idle controller are counted.
	idleFor = time.Minute
)

// stage is a change to a cluster, after which the controller's memory is measured. Without a change, the controller is
// restarted.
type stage struct {
	name   string
	change func() error
}

// recordStages records the controller's peak memory once it is idle after each stage, as STAGE-memory.
func (s *testbed) recordStages(ctx context.Context, stages ...stage) error {
	for _, st := range stages {
		if st.change == nil {
			st.change = func() error { return s.restartController(ctx, st.name) }
		}
		if err := errors.Join(st.change(), s.awaitIdle(ctx)); err != nil {
			return fmt.Errorf("%s: %w", st.name, err)
		}
		if err := s.recordMemory(st.name); err != nil {
			return err
		}
	}
	return nil
}

// recordStagesAndIdle is recordStages, and then counts the idle controller's writes as NAME-idle-writes.
func (s *testbed) recordStagesAndIdle(ctx context.Context, name string, stages ...stage) error {
	if err := s.recordStages(ctx, stages...); err != nil {
		return err
	}
	return s.recordWrites(ctx, name+"-idle", idleFor, idleFor, program)
}

// populate returns a change that creates locks, and Jobs for them.
func (s *testbed) populate(ctx context.Context, locks, jobs int) func() error {
	return func() error {
		return errors.Join(s.createLocks(ctx, s.namespace, 0, locks), s.createGatedJobs(ctx, jobs, locks))
	}
}

// measureIdle counts the idle controller's writes on a small cluster.
func measureIdle(ctx context.Context, s *testbed) error {
	return s.recordStagesAndIdle(ctx, "small", stage{"small", s.populate(ctx, idleLocks, idleJobs)})
}

// measureSize measures the controller's peak memory while objects arrive and after a restart, without and with
// unrelated objects.
func measureSize(ctx context.Context, s *testbed) error {
	return s.recordStagesAndIdle(ctx, "size",
		stage{"size", s.populate(ctx, sizeLocks, sizeJobs)},
		stage{name: "size-restart"},
		stage{"unrelated", func() error { return s.createUnrelated(ctx) }},
		stage{name: "unrelated-restart"},
	)
}

// measureScale measures the controller's memory per lock and per Job, and its time to the first grant, on a large
// cluster.
func measureScale(ctx context.Context, s *testbed) error {
	holders, err := newHolders(ctx, s, fewHolders, defaultLease, lock.Sessions(sessionsLock))
	if err != nil {
		return err
	}
	defer holders.stop(ctx)
	return s.recordStagesAndIdle(ctx, "scale",
		stage{name: "scale-empty"},
		stage{"scale-arriving-locks", func() error {
			return errors.Join(holders.hold(ctx, scaleHeld), pause(ctx, defaultLease), s.createLocks(ctx, s.namespace, 0, scaleLocks-scaleHeld))
		}},
		stage{name: "scale-locks"},
		stage{"scale-jobs", func() error { return s.createGatedJobs(ctx, scaleJobs, scaleHeld) }},
		stage{name: "scale-restart"},
	)
}

// createUnrelated creates Jobs and pods without a lock in another namespace.
func (s *testbed) createUnrelated(ctx context.Context) error {
	namespace, err := s.newNamespace(ctx)
	if err != nil {
		return err
	}
	err = s.createAll(ctx, "unrelated Jobs", unrelatedObjects, func(i int) client.Object {
		j := newJob(namespace, fmt.Sprint("unrelated-", i), "")
		j.Spec.ManagedBy = new("example.com/nobody") // so that it gets no pods
		return j
	})
	if err != nil {
		return err
	}
	return s.createAll(ctx, "unrelated pods", unrelatedObjects, func(i int) client.Object { return podWithoutLock(namespace, fmt.Sprint("unrelated-", i)) })
}
