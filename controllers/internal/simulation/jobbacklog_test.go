package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// expectOnlyDescribed fails unless describe has a text about lock a, and nothing raises an alarm.
func (s *scene) expectOnlyDescribed(text string) {
	usage := must(s.user.inspector().Usage(s.ctx, s.local.lock("a")))
	described := fmt.Sprint(s.user.inspector().Diagnose(s.ctx, usage).WaitingFor)
	if !strings.Contains(described, text) {
		s.failf("describe says %s, want %q", described, text)
	}
	said := s.user.saidAbout(s.holder)
	if alarm.MatchString(said) || strings.Contains(said, diagnosis.ControllerStalled) {
		s.failf("the holder needs no intervention, but DistLock says:\n%s", said)
	}
}

// expectListed fails unless list shows lock a in a state.
func (s *scene) expectListed(want diagnosis.State) {
	snapshot := must(s.user.inspector().Snapshot(s.ctx, lockNamespace))
	if got := snapshot.Usages().Of(s.local.lock("a")).Summary(time.Now()).State; got != want {
		s.failf("list says %s, want %s", got, want)
	}
}

// Each wait for the Job controller is only described for five minutes. Then list agrees with doctor that the lock is stuck,
// and the advice is to check that controller.
func TestJobBacklog_NormalForFiveMinutes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		beforeStart bool
		guest       bool
		work        time.Duration
		then        func(c *cluster, lock string)
		detail      string
	}{
		"granted":                      {beforeStart: true, detail: "has not started it"},
		"pod has ended":                {work: 5 * time.Second, detail: "has not recorded that"},
		"revoked":                      {work: 7 * time.Minute, then: (*cluster).revoke, detail: "has not acknowledged"},
		"revoked after its work":       {work: 5 * time.Second, then: (*cluster).revoke, detail: "has not recorded that"},
		"revoked in another namespace": {guest: true, work: 5 * time.Second, then: (*cluster).revoke, detail: "has not recorded that"},
		"failed by administrator":      {work: 7 * time.Minute, then: (*cluster).revokeAndFail, detail: "has not deleted its pods"},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				s.lock(spec{MaxHoldPolicy: requeue, StartTimeoutSeconds: new(int32(60)), AllowedNamespaces: []string{guestNamespace}}, "a")
				s.holder = s.local.submit(request{kind: job, locks: "a", duration: c.work, guest: c.guest})
				if !c.beforeStart {
					s.runFor(3 * time.Second)
				}
				s.holder.controller.behindUntil = time.Hour
				s.runFor(5 * time.Second)
				s.block(request{locks: "a"})
				if c.then != nil {
					c.then(s.local, "a")
				}
				s.runFor(280 * time.Second)
				s.expectOnlyDescribed(c.detail)
				s.expectListed(diagnosis.Held)
				s.runFor(40 * time.Second)
				if !c.guest { // list does not read the pods of other namespaces
					s.expectListed(diagnosis.Stuck)
				}
				s.within(0, "an event reports it", func() bool {
					return slices.ContainsFunc(s.user.events, func(e corev1.Event) bool {
						return e.Reason == events.Blocked && strings.Contains(e.Message, c.detail)
					})
				})
				s.follow(remedy.CheckJobController, func([]string) { s.holder.controller.behindUntil = 0 })
				s.within(time.Minute, "the waiter starts", s.blocked.started)
				s.holder.deleteJob(false)
			})
		})
	}
}

func (c *cluster) revokeAndFail(lock string) {
	c.revoke(lock)
	c.failJobs(lock)
}

// doctor finds an unrecorded end among more holders than it explains one by one.
func TestJobBacklog_ManyHolders(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{Capacity: new(int32(6))}, "a")
		for range 5 {
			s.local.start(request{kind: job, locks: "a", duration: 7 * time.Minute})
		}
		s.holder = s.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
		s.runFor(3 * time.Second)
		s.holder.controller.behindUntil = time.Hour
		ready := clone(s.holder.storedJob())
		ready.Status.Ready = new(int32(1)) // the simulated Job controller does not count ready pods
		must(s.local.update("kube", ready, true))
		s.block(request{locks: "a"})
		s.runFor(6 * time.Minute)
		s.follow(remedy.CheckJobController, func([]string) { s.holder.controller.behindUntil = 0 })
	})
}

// If a revoked Job with a running pod is not suspended, DistLock's own controller is at fault.
func TestJobBacklog_NoExcuseForStalledController(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, jobShape: withRetry, duration: 3 * time.Minute})
		s.runFor(time.Second)
		s.local.crashControllers()
		s.local.revoke("a")
		s.runFor(time.Minute)
		s.within(0, "doctor reports it", func() bool { return s.user.reports(diagnosis.ControllerStalled) })
		s.local.startControllers()
	})
}
