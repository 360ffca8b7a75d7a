package recovery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// The activities that the scenario treats specially.
const (
	clientGo  = "client-go"
	longLease = "lease 2m"
)

// workload runs each kind of user in one namespace, until the test ends. Each client has its own service account.
type workload struct {
	t          *testing.T
	plane      *controlPlane
	namespace  string
	in         fixture.Workspace
	activities []*activity
	running    sync.WaitGroup
}

func startWorkload(t *testing.T, plane *controlPlane, namespace string) *workload {
	t.Helper()
	w := &workload{t: t, plane: plane, namespace: namespace, in: fixture.In(t, plane.Client(), namespace)}
	t.Cleanup(w.running.Wait)
	w.runJobs()
	w.runClaims()
	w.contend()
	w.hold("Do", "do", nil)
	w.in.CreateLock("sessions", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true}))
	w.hold("session", "session", []lock.ClientOption{lock.Sessions("sessions")})
	w.hold(longLease, "long", nil, lock.Lease(2*time.Minute))
	w.holdWithPlugin()
	w.holdWithAgent()
	w.lead()
	w.leadWithClientGo()
	return w
}

func (w *workload) add(a *activity) *activity {
	w.activities = append(w.activities, a)
	return a
}

// repeat calls f until the test ends.
func (w *workload) repeat(f func(ctx context.Context)) {
	w.running.Go(func() {
		for ctx := w.t.Context(); faults.Pause(ctx, workInterval); {
			f(ctx)
		}
	})
}

// newClient returns a client that prefers the server with an index.
func (w *workload) newClient(account string, server int, options ...lock.ClientOption) *lock.Client {
	w.plane.newAccount(w.t, w.namespace, account, "distlock-holder-role")
	c, err := lock.NewClient(w.plane.config(w.t, w.namespace, account, w.plane.urls[server]), append(options, lock.Namespace(w.namespace))...)
	fixture.Must(w.t, err)
	w.running.Go(func() {
		<-w.t.Context().Done()
		_ = c.Close(w.t.Context())
	})
	return c
}

// runJobs keeps two short Jobs requesting one lock. Progress is the start of a Job.
func (w *workload) runJobs() {
	a := w.add(&activity{name: "Jobs"})
	w.in.CreateLock("jobs")
	var count atomic.Int64
	for range 2 {
		w.repeat(func(ctx context.Context) {
			job := fixture.Job(w.namespace, fmt.Sprint("job-", count.Add(1)), "jobs", "true")
			w.useOnce(ctx, a, job, func() bool { return !fixture.Suspended(job) }, func() bool { return fixture.Finished(job) })
		})
	}
}

// runClaims keeps two LockClaims requesting one lock, as scripts do. Progress is a grant.
func (w *workload) runClaims() {
	a := w.add(&activity{name: "claims"})
	w.in.CreateLock("claims")
	for range 2 {
		w.repeat(func(ctx context.Context) {
			claim := &v1alpha1.LockClaim{
				ObjectMeta: metav1.ObjectMeta{Namespace: w.namespace, GenerateName: "script-"},
				Spec:       v1alpha1.LockClaimSpec{LockName: "claims"},
			}
			granted := func() bool { return claim.Status.FencingToken != 0 }
			w.useOnce(ctx, a, claim, granted, granted)
		})
	}
}

// useOnce creates a Job or claim, records its start, and deletes it after its end.
func (w *workload) useOnce(ctx context.Context, a *activity, o client.Object, started, ended func() bool) {
	admin := w.plane.Client()
	err := admin.Create(ctx, o)
	await := func(done func() bool) {
		for err == nil && faults.Pause(ctx, 2*workInterval) {
			if err = admin.Get(ctx, client.ObjectKeyFromObject(o), o); done() {
				return
			}
		}
	}
	await(started)
	a.recordProgress()
	await(ended)
	err = errors.Join(err, admin.Delete(ctx, o, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	if err != nil && ctx.Err() == nil {
		w.t.Errorf("%s: %v", a.name, err)
	}
}

// contend has three clients take one lock in turn, with short timeouts. They check exclusion and fencing themselves.
func (w *workload) contend() {
	a := w.add(&activity{name: "contended"})
	w.in.CreateLock("contended")
	var working atomic.Int32
	var lastToken atomic.Int64
	section := func(ctx context.Context, h *lock.Hold) error {
		if others := working.Add(1) - 1; others > 0 {
			w.t.Errorf("the holder with token %d overlaps %d others", h.Token(), others)
		}
		defer working.Add(-1)
		if last := lastToken.Swap(h.Token()); last >= h.Token() {
			w.t.Errorf("token %d follows %d", h.Token(), last)
		}
		a.recordProgress()
		faults.Pause(ctx, 3*workInterval)
		return nil
	}
	for i := range 3 {
		c := w.newClient(fmt.Sprint("contender-", i), i%2)
		w.repeat(func(ctx context.Context) {
			_ = c.Do(ctx, "contended", section, lock.Wait(5*time.Second)) // it times out during a fault
		})
	}
}

// hold keeps a lock with Do, and acquires it again after a loss.
func (w *workload) hold(activityName, name string, clientOptions []lock.ClientOption, options ...lock.Option) {
	a := w.add(&activity{name: activityName, leased: true})
	w.in.CreateLock(name)
	c := w.newClient(name, 1, clientOptions...)
	w.repeat(func(ctx context.Context) {
		err := c.Do(ctx, name, func(held context.Context, _ *lock.Hold) error {
			a.work(held)
			return nil
		}, append(options, lock.Wait(5*time.Minute))...)
		if !errors.Is(err, lock.ErrLost) && ctx.Err() == nil {
			w.t.Errorf("%s: Do has returned: %v", a.name, err)
		}
	})
}

// lead runs two candidates.
func (w *workload) lead() {
	a := w.add(&activity{name: "Lead", leased: true})
	w.in.CreateLock("leader")
	for i := range 2 {
		c := w.newClient(fmt.Sprint("candidate-", i), 1)
		w.repeat(func(ctx context.Context) {
			err := c.Lead(ctx, "leader", func(held context.Context, _ *lock.Hold) error {
				a.work(held)
				return nil
			})
			if ctx.Err() == nil {
				w.t.Errorf("Lead has returned: %v", err)
			}
		})
	}
}

// leadWithClientGo runs two candidates with controller-runtime's default timing, for comparison. A former leader
// campaigns again at once, although most programs exit.
func (w *workload) leadWithClientGo() {
	a := w.add(&activity{name: clientGo, leased: true})
	for i := range 2 {
		name := fmt.Sprint("client-go-", i)
		w.plane.newAccount(w.t, w.namespace, name, "edit")
		config := w.plane.config(w.t, w.namespace, name, w.plane.urls[1])
		config.Timeout = 5 * time.Second // half the renewal deadline, as in resourcelock.NewFromKubeconfig
		api, err := kubernetes.NewForConfig(config)
		fixture.Must(w.t, err)
		w.repeat(func(ctx context.Context) {
			leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
				Lock: &resourcelock.LeaseLock{
					LeaseMeta:  metav1.ObjectMeta{Namespace: w.namespace, Name: "leader"},
					Client:     api.CoordinationV1(),
					LockConfig: resourcelock.ResourceLockConfig{Identity: name},
				},
				LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
				Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: a.work, OnStoppedLeading: func() {}},
			})
		})
	}
}
