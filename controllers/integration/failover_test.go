package integration_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// concurrentFailovers is how many failovers run at the same time.
const concurrentFailovers = 8

// The controller is killed before each of its writes, and after each one is stored but not acknowledged. Another
// replica then takes over.
func TestFailover_LeaderKilledAtEachWrite_Weekly(t *testing.T) {
	t.Parallel()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var sent []string
			t.Run("killed nowhere", func(t *testing.T) { sent = s.run(t, 0, false, startedAfterKill) })
			var runs sync.WaitGroup
			defer runs.Wait()
			limit := make(chan struct{}, concurrentFailovers)
			for i, write := range sent {
				for _, stored := range []bool{false, true} {
					n, when, other := i+1, "before", otherReplicaModes[i%len(otherReplicaModes)]
					if stored {
						when, other = "after", otherReplicaModes[(i+1)%len(otherReplicaModes)]
					}
					name := fmt.Sprintf("%s write %d, %s, the other one %s", when, n, write, other)
					runs.Go(func() {
						limit <- struct{}{}
						defer func() { <-limit }()
						t.Run(name, func(t *testing.T) {
							if len(s.run(t, n, stored, other)) < n {
								t.Errorf("the controller never sent write %d", n)
							}
						})
					})
				}
			}
		})
	}
}

// otherReplica describes the state of the second replica when the leader is killed.
type otherReplica string

const (
	startedAfterKill otherReplica = "starts only then, and leads"
	leads            otherReplica = "leads then"
	neverLeads       otherReplica = "never leads"
)

var otherReplicaModes = []otherReplica{startedAfterKill, leads, neverLeads}

// run plays a scenario in a new namespace, and kills the leader at its nth write. It returns the writes that the
// leader attempted.
func (s scenario) run(t *testing.T, n int, stored bool, other otherReplica) []string {
	suite.NeedControlPlane(t)
	ns := s.namespace(t)
	bystander := newHolder(t, ns, "service", 3600)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	if s.setUp != nil {
		s.setUp(t, ns)
	}
	leader := newController(t, ns)
	writes := leader.killAt(n, stored)
	standby, election := newStandby(t, ns)
	if other != startedAfterKill {
		standby.blockWritesUntil(writes.killed)
		standby.start(t)
	}
	leader.start(t)

	ended, end := context.WithCancel(t.Context())
	takenOver := make(chan struct{})
	go func() {
		defer close(takenOver)
		select {
		case <-writes.killed:
		case <-ended.Done():
			return
		}
		election.won.Store(other != neverLeads)
		if other == startedAfterKill {
			standby.start(t)
		}
		leader.kill()
	}()
	defer func() { end(); <-takenOver }()

	s.steps(t, ns)
	s.expectSettled(t, ns, bystander)
	return writes.names()
}

// expectSettled checks that all work has finished, and that no hold ended early.
func (s scenario) expectSettled(t *testing.T, ns string, bystander *holder) {
	untilFree(t, ns, "nightly")
	var jobs batchv1.JobList
	fixture.Must(t, admin.List(t.Context(), &jobs, client.InNamespace(ns)))
	for _, j := range jobs.Items {
		untilJob(t, ns, j.Name, "completed", fixture.Complete)
		if token := j.Annotations[v1alpha1.RevokedTokenAnnotation]; (token != "") != (j.Name == s.revoked) {
			t.Errorf("Job %s gave up the hold with token %q", j.Name, token)
		}
	}
	var claims v1alpha1.LockClaimList
	fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
	for _, c := range claims.Items {
		t.Errorf("LockClaim %s is still there", c.Name)
	}
	if err := bystander.renew(t.Context()); err != nil {
		t.Errorf("a hold that nothing was wrong with is gone: %v", err)
	}
}

// writeLog records the write requests of a controller.
type writeLog struct {
	killed chan struct{}

	mu   sync.Mutex
	sent []string
}

func (d *writeLog) names() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sent
}

// add records a write request and returns its sequence number. It returns 0 for reads, and for writes of events,
// histories and the leader election Lease.
func (d *writeLog) add(req *http.Request) int {
	for _, resource := range []string{"/events", "/lockhistories", "/leases"} {
		if strings.Contains(req.URL.Path, resource) {
			return 0
		}
	}
	if req.Method == http.MethodGet {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	path := strings.SplitN(req.URL.Path, "/", 7)
	d.sent = append(d.sent, req.Method+" "+strings.ReplaceAll(path[len(path)-1], "/", " "))
	return len(d.sent)
}

// killAt cuts the network permanently at the nth write: before it is sent or, if stored is true, before its response.
// 0 disables it.
func (n *network) killAt(nth int, stored bool) *writeLog {
	d := &writeLog{killed: make(chan struct{})}
	die := sync.OnceFunc(func() { n.cut(); close(d.killed) })
	var last atomic.Pointer[http.Request]
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hooks = append(n.hooks, func(req *http.Request) {
		if n.isCut() || d.add(req) != nth || nth == 0 {
			return
		}
		last.Store(req)
		if !stored {
			die()
		}
	})
	n.replies = append(n.replies, func(req *http.Request, _ int) {
		if req == last.Load() {
			die()
		}
	})
	return d
}

// blockWritesUntil blocks an instance's writes until an event occurs.
func (n *network) blockWritesUntil(happened <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hooks = append(n.hooks, func(req *http.Request) {
		if req.Method != http.MethodGet {
			select {
			case <-happened:
			case <-req.Context().Done():
			}
		}
	})
}

// newStandby returns an instance that is a follower until the test elects it.
func newStandby(t *testing.T, ns string, change ...func(*settings)) (*instance, *manualElection) {
	t.Helper()
	e := &manualElection{}
	return newController(t, ns, append(change, withManager(func(o *ctrl.Options) {
		o.LeaderElection = true
		o.LeaderElectionResourceLockInterface = e
		o.RetryPeriod = new(50 * time.Millisecond)
	}))...), e
}

// manualElection is a leader election whose winner the test chooses.
type manualElection struct{ won atomic.Bool }

// Get implements resourcelock.Interface.
func (e *manualElection) Get(context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if e.won.Load() {
		return &resourcelock.LeaderElectionRecord{}, []byte("free"), nil
	}
	return &resourcelock.LeaderElectionRecord{HolderIdentity: "leader", LeaseDurationSeconds: 3600}, []byte("held"), nil
}

// Create implements resourcelock.Interface.
func (e *manualElection) Create(context.Context, resourcelock.LeaderElectionRecord) error {
	return errors.New("there is a record")
}

// Update implements resourcelock.Interface.
func (e *manualElection) Update(context.Context, resourcelock.LeaderElectionRecord) error { return nil }

// RecordEvent implements resourcelock.Interface.
func (e *manualElection) RecordEvent(string) {}

// Identity implements resourcelock.Interface.
func (e *manualElection) Identity() string { return "standby" }

// Describe implements resourcelock.Interface.
func (e *manualElection) Describe() string { return "decided by the test" }
