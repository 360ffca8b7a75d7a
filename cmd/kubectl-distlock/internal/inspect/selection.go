package inspect

// This file answers for a lock and one of its requests at once, from the answers of describe and timeline.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Selection is the current state of a lock, and of one of its requests.
type Selection struct {
	// Lock is nil if LockErr says why the lock was not read.
	Lock    *Description
	LockErr error
	// Workload is nil unless the request is a Job or CronJob that was read.
	Workload *Explanation

	key    types.NamespacedName
	owner  string
	object client.Object // of Workload
	home   *diagnosis.Snapshot
}

// Select describes a lock, and the request of an owner unless that is empty. The owner is that of a Request in the Overview of
// namespace.
func (c Client) Select(ctx context.Context, namespace string, key types.NamespacedName, owner string) Selection {
	s := Selection{key: key, owner: owner}
	s.Lock, s.LockErr = c.describeLock(ctx, key)
	if owner == "" {
		return s
	}
	s.home, _ = c.quiet().allLocks(ctx, namespace) // the snapshot records what it lacks
	_ = c.quiet().addUsers(ctx, s.home)
	if s.object = s.findWorkload(); s.object == nil {
		return s
	}
	e, err := c.ExplainWorkload(ctx, s.object)
	if err != nil {
		c.Warn("the state of %s is unknown: %v", s.object.GetName(), err)
		return s
	}
	s.Workload = &e
	return s
}

func (c Client) describeLock(ctx context.Context, key types.NamespacedName) (*Description, error) {
	l, err := c.lock(ctx, key)
	if apierrors.IsNotFound(err) {
		return nil, c.NotFound(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	usages, err := c.Usages(ctx, l)
	if err != nil {
		return nil, err
	}
	return new(c.Describe(ctx, usages.Of(l))), nil
}

// findWorkload returns the selected Job or CronJob, or nil.
func (s Selection) findWorkload() client.Object {
	jobs, cronJobs := slices.Concat(s.home.Jobs, s.home.Runs), s.home.CronJobs
	if s.Lock != nil {
		u := s.Lock.Usage
		jobs = slices.Concat(jobs, u.Jobs, u.HeldBack, u.Unguarded)
		cronJobs = slices.Concat(cronJobs, u.CronJobs)
	}
	if i := slices.IndexFunc(jobs, func(j *batchv1.Job) bool { return OwnerOf(j) == s.owner }); i >= 0 {
		return jobs[i]
	}
	if i := slices.IndexFunc(cronJobs, func(c *batchv1.CronJob) bool { return OwnerOf(c) == s.owner }); i >= 0 {
		return cronJobs[i]
	}
	return nil
}

// ExplainSelection returns the timeline of the selected lock, if that was read. answer explains the request at each of its locks.
func (c Client) ExplainSelection(ctx context.Context, s Selection) (p Past, answer string) {
	if s.object != nil {
		p, answer = c.explainAtEachLock(ctx, s)
	}
	if s.Lock == nil || p.Whole.Lock != "" {
		return p, answer
	}
	u := s.Lock.Usage
	var r Request
	if s.owner != "" && s.object == nil {
		r = s.request(c.Clock.Now())
	}
	var err error
	if p.Whole, p.Events, err = c.Timeline(ctx, u, periodSince(r.created)); err != nil {
		c.Warn("the history is incomplete: %v", err)
	}
	if r.State == nil {
		return p, answer
	}
	answer = r.Name + " " + r.State() + "."
	if !strings.HasPrefix(r.Object, "Job/") && !strings.HasPrefix(r.Object, "LockClaim/") { // an application's name covers many holds
		return p, answer
	}
	explain := p.Whole.ExplainHolder
	if r.Namespace == "" { // an owner does not show the namespace of its Job
		explain = p.Whole.Explain
	}
	if part, found := explain(r.Object); found {
		p.Name = r.Object
		p.Part = part
		answer += " " + part.Answer
	}
	return p, answer
}

// explainAtEachLock joins the answers of ExplainPast, and returns its result for the selected lock.
func (c Client) explainAtEachLock(ctx context.Context, s Selection) (selected Past, answer string) {
	if HeldBackAnswer(s.object) != "" { // the status has it
		return Past{}, ""
	}
	var answers []string
	locks := workload.LocksNamedBy(s.object)
	for _, key := range locks {
		p, err := c.ExplainPast(ctx, s.object, key, PeriodOf(s.object))
		text := strings.TrimSpace(strings.ReplaceAll(p.Part.Answer, "\n", " ") + " " + p.Part.Incomplete)
		switch {
		case errors.Is(err, ErrNoLock): // the workload's problems have it
			continue
		case errors.Is(err, ErrNotRecorded):
			text = "No wait or hold of it is recorded."
		case err != nil && key == s.key && s.LockErr != nil:
			continue
		case err != nil:
			text = fmt.Sprintf("Its waits are unknown: %v.", ExplainOutage(err))
		}
		if len(locks) > 1 {
			text = "DistLock " + key.Name + ": " + text
		}
		answers = append(answers, text)
		if key == s.key {
			selected = p
		}
	}
	return selected, strings.Join(answers, "\n")
}

// request returns the selected request, whose Job was not read or which has none. The lock must have been read.
func (s Selection) request(now time.Time) Request {
	u := s.Lock.Usage
	for _, r := range requestsOn(u, now) {
		if r.Owner == s.owner {
			return r
		}
	}
	state := "was deleted or no longer requests this lock"
	switch kind, _, _ := strings.Cut(s.owner, "/"); {
	case kind == "job" && (u.MissesJobs || s.home.MissesJobs):
		state = "is in an unknown state, because not all Jobs can be read"
	case kind == "claim" && (u.MissesClaims || s.home.MissesClaims):
		state = "is in an unknown state, because not all LockClaims can be read"
	case kind == "cronjob" && (u.MissesCronJobs || s.home.MissesCronJobs):
		state = "is in an unknown state, because not all CronJobs can be read"
	}
	r := Request{Name: "It", State: func() string { return state }}
	if name, isJob := strings.CutPrefix(attribution.NameOf(s.owner, nil), "job/"); isJob {
		r.Object = "Job/" + name
	}
	return r
}
