package protocol_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A replica keeps judging a Job for as long as it may have a pod, and no longer.
func TestJobRecord_Table(t *testing.T) {
	type state = protocol.JobState
	var (
		running  = state{Started: true}
		stopped  = state{Suspended: true, Stopped: true, Pods: protocol.StoppedUntilResumed}
		failing  = state{Decided: true, Pods: protocol.MayStartLatePods}
		gaveUp   = state{Decided: true, Suspended: true, Stopped: true, Pods: protocol.MayStartLatePods}
		finished = state{Decided: true, Finished: true, Pods: protocol.NoMorePods}
		gone     = protocol.DeletedJob()
		seen     = protocol.JobRecord{}.Observe
	)
	judged := func(r protocol.JobRecord, a protocol.Answer, j state) protocol.JobRecord {
		return r.AfterVerdict(a, j, nil, protocol.LivePods{}, noon)
	}
	stillHolds := seen(running).AfterVerdict(protocol.Ended, failing, &v1alpha1.Hold{}, protocol.LivePods{}, noon)
	for name, c := range map[string]struct {
		record                      protocol.JobRecord
		requests, hasPods, isJudged bool
	}{
		"never watched":                     {isJudged: true},
		"waiting":                           {record: seen(stopped), requests: true},
		"waiting, with a pod":               {record: seen(stopped).ObservePod(), requests: true, hasPods: true, isJudged: true},
		"waiting, with a pod after a list":  {record: judged(seen(stopped).ObservePod(), protocol.Blocks, stopped), requests: true, hasPods: true, isJudged: true},
		"waiting, after an empty list":      {record: judged(seen(stopped).ObservePod(), protocol.Ended, stopped), requests: true},
		"gone while waiting":                {record: protocol.JobRecord{Watched: true, Gone: true, Seen: stopped}},
		"gave up":                           {record: seen(gaveUp).AfterHold()},
		"failing":                           {record: seen(failing), requests: true, hasPods: true, isJudged: true},
		"failing, after an empty list":      {record: judged(seen(failing), protocol.Ended, failing), requests: true},
		"running, after its pods had ended": {record: seen(running).With(protocol.PodsEnded), requests: true, isJudged: true},
		"release is not stored yet":         {record: stillHolds, requests: true, hasPods: true, isJudged: true},
		"finished":                          {record: seen(finished)},
		"finished, with a late pod":         {record: seen(running).AfterHold().Observe(finished).ObservePod(), hasPods: true, isJudged: true},
		"deleted, with a pod":               {record: judged(seen(finished), protocol.Blocks, gone), hasPods: true, isJudged: true},
		"deleted, without a pod":            {record: judged(seen(finished), protocol.Ended, gone)},
	} {
		got := [3]bool{c.record.RequestsLock(), c.record.MayHavePods(), c.record.NeedsVerdict(c.record.Seen)}
		if want := [3]bool{c.requests, c.hasPods, c.isJudged}; got != want {
			t.Errorf("%s: RequestsLock, MayHavePods and NeedsVerdict are %v, want %v", name, got, want)
		}
	}
}

// The grace period for late pods does not begin early, because it would then end early.
func TestJobRecord_StartOfGrace(t *testing.T) {
	for name, c := range map[string]struct {
		answer protocol.Answer
		job    protocol.JobState
		want   time.Time
	}{
		"awaits late pods":     {answer: protocol.Recheck, job: protocol.DeletedJob(), want: noon},
		"can still be resumed": {answer: protocol.Recheck, job: protocol.JobState{Stopped: true}},
		"has no grace period":  {answer: protocol.Blocks, job: protocol.JobState{Decided: true}},
	} {
		got := protocol.JobRecord{}.AfterVerdict(c.answer, c.job, nil, protocol.LivePods{}, noon).EndedAt
		if !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The end of a hold spares a deleted Job a second grace period only if nothing suggests that it has run since.
func TestJobRecord_AfterEarlierHold(t *testing.T) {
	for name, c := range map[string]struct {
		lastToken       int64 // defaults to the Job's token
		revokedToken    int64
		evidence        protocol.PodEvidence
		deletedWithHold bool
		want            protocol.Answer
	}{
		"resumed for the hold":            {want: protocol.Ended},
		"before a later grant":            {lastToken: 8, want: protocol.Ended},
		"the lock predates its grant":     {lastToken: 6, want: protocol.Recheck},
		"requeued after an earlier hold":  {revokedToken: 6, want: protocol.Ended},
		"resumed after its revocation":    {revokedToken: 7, want: protocol.Recheck},
		"with a pod":                      {evidence: protocol.PodsLeft, want: protocol.Recheck},
		"with a pod, deleted as a holder": {evidence: protocol.PodsLeft, deletedWithHold: true, want: protocol.Ended},
		"deleted with a later hold":       {revokedToken: 7, evidence: protocol.PodsLeft, deletedWithHold: true, want: protocol.Recheck},
	} {
		r := protocol.JobRecord{Seen: protocol.JobState{Token: "7", RevokedToken: c.revokedToken}, Watched: true, Gone: true, Evidence: c.evidence}
		r.DeletedWithHold = c.deletedWithHold
		if got := r.AfterEarlierHold(cmp.Or(c.lastToken, 7)).Verdict(protocol.DeletedJob(), nil, protocol.LivePods{Listed: true}, time.Time{}).Answer; got != c.want {
			t.Errorf("%s: got the answer %d, want %d", name, got, c.want)
		}
	}
}

// The end of a deleted Job's hold does not replace the evidence that its pods have ended, so that the Job can be forgotten.
func TestJobRecord_EarlierHoldKeepsEndOfPods(t *testing.T) {
	r := protocol.JobRecord{Seen: protocol.JobState{Token: "7"}, Watched: true, Gone: true, DeletedWithHold: true, Evidence: protocol.PodsEnded}
	if r.AfterEarlierHold(7).MayHavePods() {
		t.Error("the Job may have pods again")
	}
}

// A Job that was deleted only after its hold had ended keeps its grace period, because it may have been creating pods without a hold.
func TestJobRecord_DeletedAfterHold(t *testing.T) {
	running := protocol.JobState{Token: "7", Started: true}
	r := protocol.JobRecord{}.Observe(running).AfterVerdict(protocol.Blocks, running, &v1alpha1.Hold{}, protocol.LivePods{}, noon)
	r = r.AfterHold().With(protocol.PodsLeft)
	r = r.AfterVerdict(protocol.Recheck, protocol.DeletedJob(), nil, protocol.LivePods{}, noon)
	if got := r.AfterEarlierHold(7).Verdict(protocol.DeletedJob(), nil, protocol.LivePods{Listed: true}, noon).Answer; got != protocol.Recheck {
		t.Errorf("got the answer %d, want %d", got, protocol.Recheck)
	}
}
