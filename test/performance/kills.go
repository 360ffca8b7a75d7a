package main

import (
	"context"
	"errors"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// samplesPerKill reduces the number of kills, because each is followed by an election of 15 seconds.
const samplesPerKill = 20

// measureKills measures Job handovers during which the leader of two replicas is killed.
func measureKills(ctx context.Context, s *testbed) error {
	second, err := s.startReplica(ctx)
	if err != nil {
		return err
	}
	q, err := newJobQueue(ctx, s, lockName)
	if err != nil {
		return err
	}
	for range max(*samples/samplesPerKill, 1) {
		leader, err := faults.AwaitLeader(ctx, []*faults.Replica{s.controller, second})
		if err := errors.Join(err, q.fill(ctx, 1)); err != nil {
			return err
		}
		q.onComplete = func() error {
			leader.Kill() // at once, because its handover takes only a few milliseconds
			return nil
		}
		fromPod, fromComplete, err := q.handOver(ctx)
		if err != nil {
			return err
		}
		const row = "The leader is killed during a Job handover"
		s.record(row, "Handover from the pod's end, ms", ms(fromPod))
		s.record(row, "From Complete, ms", ms(fromComplete))
	}
	return nil
}
