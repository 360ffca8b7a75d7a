package diagnosis

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
)

// Waiter is a waiting request. Since is zero if its Job or claim was not read.
type Waiter struct {
	protocol.Request
	// Note says why it has no queue position.
	Note string
	// Rejected reports whether the lock, as configured, is never granted to it.
	Rejected bool
}

// Queue returns the waiters of an existing lock in grant order, and those without a position. Beyond
// the stored queue, only the controller knows the order of requests from the same second.
func (u *Usage) Queue() (queue, unqueued []Waiter) {
	s, stored := u.state(), map[string]int{}
	for i, w := range s.Status.Queue {
		queue = append(queue, Waiter{Request: protocol.Request{Waiter: w}})
		stored[w.Owner] = i
	}
	for _, r := range protocol.InOrder(nil, u.requests()) {
		i, isStored := stored[r.Owner]
		rejection, _ := u.whyRejected(r)
		switch _, holds := s.Hold(r.Owner); {
		case holds:
		case isStored:
			queue[i].Since = r.Since
		case rejection != "":
			unqueued = append(unqueued, Waiter{r, rejection, true})
		case r.MultiLock:
			unqueued = append(unqueued, Waiter{r, "waiting until all its locks are free", false})
		default:
			queue = append(queue, Waiter{Request: r})
		}
	}
	return queue, unqueued
}

// WhyRejected returns why a lock, as configured, is never granted to a request, and the remedy. Both are empty if it
// can be granted. namespace is the lock's.
func WhyRejected(s protocol.State, r protocol.Request, namespace string) (why, advice string) {
	switch ineligible := s.CheckEligible(r, namespace); {
	case errors.Is(ineligible, protocol.ErrNamespaceNotAllowed), errors.Is(ineligible, protocol.ErrSharedOnly):
		return ineligible.Error(), remedy.AllowNamespace.Text(protocol.NamespaceOf(r.Ref, namespace))
	case errors.Is(ineligible, protocol.ErrNoRemember):
		return ineligible.Error(), remedy.SetRemember.Text()
	case ineligible != nil:
		return ineligible.Error(), remedy.RecreateRequest.Text()
	case s.ExceedsCapacity(r.Waiter):
		why = fmt.Sprintf("requests more permits than the lock has (%d of %d)", r.Permits, *s.Spec.Permits())
		return why, remedy.AddPermits.Text(remedy.RaiseCapacity(s.Spec))
	case r.MultiLock && s.Spec.Hub != nil:
		return "a hub lock can't be part of a multi-lock request", remedy.RecreateRequest.Text()
	}
	return "", ""
}

func (u *Usage) whyRejected(r protocol.Request) (why, advice string) {
	return WhyRejected(u.state(), r, u.Key.Namespace)
}

// asCreated returns the usage of a per-key lock as it will be once the controller has created the lock.
func (u *Usage) asCreated() *Usage {
	created := *u
	created.Lock = cmp.Or(u.future, &v1alpha1.DistLock{})
	return &created
}

func (u *Usage) state() protocol.State {
	if u.Lock == nil {
		return protocol.State{Missing: true}
	}
	return protocol.State{Spec: u.Lock.Spec, Status: u.Lock.Status}
}

// requests returns the requests of the Jobs and claims that have not started.
func (u *Usage) requests() (all []protocol.Request) {
	spec := u.state().Spec
	movedTo := map[string]int64{}
	for _, j := range u.Jobs {
		if cronJob := protocol.CronJobKey(j); cronJob != "" {
			movedTo[cronJob] = max(movedTo[cronJob], protocol.YieldedAt(request.FromJob(j)))
		}
	}
	for _, j := range u.Jobs {
		if IsWaiting(j) && !jobstate.Of(j).Decided {
			r := protocol.JobRequest(spec, j)
			r.Move = protocol.Move{To: movedTo[protocol.CronJobKey(j)], Created: j.CreationTimestamp.Unix()}
			all = append(all, r)
		}
	}
	for _, c := range u.Claims {
		if protocol.ClaimWaits(c) {
			all = append(all, protocol.ClaimRequest(spec, c))
		}
	}
	return all
}
