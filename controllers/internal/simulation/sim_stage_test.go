package simulation

import (
	"errors"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var errScriptEnded = errors.New("the script has failed")

// playIn plays an interruption in a world whose controllers are running. The result is valid unless the world has failed.
func (c interruption) playIn(w *world) (result jobResult) {
	defer func() {
		if cause := recover(); cause != nil && cause != errScriptEnded { //nolint:errorlint // it is not wrapped
			panic(cause)
		}
	}()
	return c.play(&simulatedStage{world: w})
}

// simulatedStage plays an interruption in a world.
type simulatedStage struct {
	*world
	holder *request
}

func (s *simulatedStage) createLock(l spec)         { s.local.createLock("a", l) }
func (s *simulatedStage) editSpec(edit func(*spec)) { s.local.editSpec("a", edit) }
func (s *simulatedStage) deleteLock()               { s.local.deleteLock("a") }
func (s *simulatedStage) lock() *v1alpha1.DistLock  { return s.local.lock("a") }
func (s *simulatedStage) markJob(value string)      { s.holder.mark(value) }
func (s *simulatedStage) pods() []*corev1.Pod       { return s.holder.controller.snapshot() }

func (s *simulatedStage) finishWorkAfter(token int64) { s.holder.quickAfterToken = token }

func (s *simulatedStage) editStatus(edit func(protocol.State) protocol.State) {
	losesHold := len(edit(must(protocol.StateOf(s.lock()))).Status.Holders) == 0
	for _, r := range s.runs {
		r.lostLock = losesHold
	}
	s.local.editStatus("a", edit)
}

func (s *simulatedStage) submit(r request) {
	if s.holder != nil {
		s.local.submit(r)
		return
	}
	r.duration = 10 * 365 * 24 * time.Hour
	s.holder = s.local.submit(r)
}

func (s *simulatedStage) job() *batchv1.Job {
	for _, v := range slices.Backward(s.local.history) {
		if v.Object.GetUID() == s.holder.object.GetUID() {
			return v.Object.(*batchv1.Job)
		}
	}
	panic("the Job was never stored")
}

func (s *simulatedStage) exit(p *corev1.Pod, code int32) { s.holder.controller.podOf(p).exit(code) }

func (s *simulatedStage) stallJobController() (resume func()) {
	s.runFor(2 * podBatchPeriod) // for its current sync to end
	s.holder.controller.behindUntil = s.now + time.Hour
	return func() { s.holder.controller.behindUntil = 0 }
}

// await panics with errScriptEnded after a failure, because the next steps would not apply.
func (s *simulatedStage) await(what string, condition func() bool) {
	s.within(5*time.Minute, what, condition)
	if s.failure != "" {
		panic(errScriptEnded)
	}
}
