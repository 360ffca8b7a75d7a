package show

// This file generates the states of a cluster for TestUI_AgreesWithCommands, and records what is true of each.

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The namespaces of a generated state. All locks are in hostNamespace.
const (
	hostNamespace  = "host"
	guestNamespace = "guest"
)

// generatedState is a cluster, and the facts that its answers must have for a viewer who may read everything.
type generatedState struct {
	*storedCluster
	random *rand.Rand
	locks  []*generatedLock
	// blockers has a text that explains the past of a Job or CronJob, by its name.
	blockers map[string]string
	// features are those of stateFeatures that it has.
	features sets.Set[string]
}

// generatedLock is a lock with its true row.
type generatedLock struct {
	*v1alpha1.DistLock
	state   diagnosis.State
	waiting int
}

// stateFeatures are the situations that the seeds must cover.
var stateFeatures = []string{
	"multi-lock waiter", "multi-lock past", "deleted key", "busy key", "guest", "stuck guest", "refused guest", "hub", "pause", "pending pause",
	"cooldown", "old Job", "old CronJob", "held back", "long queue", "deleted holder", "deleted waiter", "expired lease", "some permissions",
}

func emptyState(seed uint64) *generatedState {
	return &generatedState{
		storedCluster: &storedCluster{}, random: rand.New(rand.NewPCG(seed, 0)), blockers: map[string]string{}, features: sets.New[string](),
	}
}

func generateState(seed uint64) *generatedState {
	s := emptyState(seed)
	for i := range 3 {
		s.addLock(fmt.Sprint("lock", i))
	}
	if s.has("multi-lock waiter", 0.4) {
		s.addMultiLockWaiter()
	}
	if s.has("multi-lock past", 0.4) {
		s.addMultiLockPast()
	}
	if s.random.IntN(2) == 0 {
		s.addParent()
	}
	if s.has("some permissions", 0.5) {
		s.denySome()
	}
	return s
}

// has decides whether the state gets a feature.
func (s *generatedState) has(feature string, probability float64) bool {
	chosen := s.random.Float64() < probability
	if chosen {
		s.features.Insert(feature)
	}
	return chosen
}

func ago(d time.Duration) metav1.Time { return metav1.NewTime(time.Now().Add(-d)) }

// store adds an object of some age. Its UID has the usual form.
func (s *generatedState) store(o client.Object, namespace, name string, age time.Duration) {
	o.SetNamespace(namespace)
	o.SetName(name)
	o.SetUID(types.UID(fmt.Sprintf("%08x-0000-0000-0000-000000000000", s.random.Uint32())))
	o.SetResourceVersion("1")
	o.SetCreationTimestamp(ago(age))
	s.objects = append(s.objects, o)
}

func (s *generatedState) remove(o client.Object) {
	s.objects = slices.DeleteFunc(s.objects, func(other client.Object) bool { return other == o })
}

func (s *generatedState) newLock(name string) *generatedLock {
	l := &generatedLock{DistLock: &v1alpha1.DistLock{}, state: diagnosis.Free}
	s.store(l.DistLock, hostNamespace, name, 9*24*time.Hour)
	s.locks = append(s.locks, l)
	return l
}

func (s *generatedState) addLock(name string) {
	l := s.newLock(name)
	switch {
	case s.has("hub", 0.12):
		l.Spec.Hub = &v1alpha1.Hub{Name: "central"}
		l.state = diagnosis.AtHub
		s.addWaiters(l, 1)
		return
	case s.has("guest", 0.45):
		l.Spec.AllowedNamespaces = []string{guestNamespace}
	case s.has("refused guest", 0.3):
		s.newJob(guestNamespace, name+"-refused", name, time.Hour)
	}
	s.addPast(l)
	s.addHolder(l)
	if l.state != diagnosis.Free {
		s.addQueue(l)
	}
	if s.has("held back", 0.25) {
		job := s.newJob(s.requester(l), name+"-postponed", name, time.Hour)
		job.Annotations[v1alpha1.RejectedAnnotation] = v1alpha1.HeldBackByManifest
	}
}

// requester returns a namespace that a lock allows.
func (s *generatedState) requester(l *generatedLock) string {
	if len(l.Spec.AllowedNamespaces) > 0 && s.random.IntN(3) > 0 {
		return guestNamespace
	}
	return hostNamespace
}

// lockAnnotation returns how a request in a namespace names locks.
func lockAnnotation(namespace, locks string) string {
	if namespace == hostNamespace {
		return locks
	}
	return hostNamespace + "/" + locks
}

// newJob returns a waiting Job that no lock has stored.
func (s *generatedState) newJob(namespace, name, locks string, age time.Duration) *batchv1.Job {
	job := fixture.Job(namespace, name, lockAnnotation(namespace, locks))
	job.Labels = map[string]string{v1alpha1.GatedLabel: "true"}
	job.Spec.Suspend = new(true)
	s.store(job, namespace, name, age)
	return job
}

// newClaim returns a waiting claim that no lock has stored.
func (s *generatedState) newClaim(namespace, name, lock string, age time.Duration) *v1alpha1.LockClaim {
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: lockAnnotation(namespace, lock)}}
	claim.Status.Conditions = []metav1.Condition{{Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonWaiting}}
	s.store(claim, namespace, name, age)
	return claim
}

// markStarted makes a Job run with a token.
func markStarted(job *batchv1.Job, token int64, age time.Duration) {
	job.Spec.Suspend = new(false)
	job.Spec.Template.Annotations = map[string]string{v1alpha1.TokenAnnotation: fmt.Sprint(token)}
	job.Status.StartTime = new(ago(age))
}

// finishedJob returns a Job that was created, waited, and then ran for ten minutes.
func (s *generatedState) finishedJob(namespace, name, locks string, token int64, age, waited time.Duration) *batchv1.Job {
	job := s.newJob(namespace, name, locks, age)
	markStarted(job, token, age-waited)
	job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue, LastTransitionTime: ago(age - waited - 10*time.Minute)}}
	return job
}

// pastAge returns the age of a finished Job.
func (s *generatedState) pastAge() time.Duration {
	if s.has("old Job", 0.5) {
		return 3 * 24 * time.Hour
	}
	return 5 * time.Hour
}

// recordHold gives a lock a history in which a claim has held it for half an hour.
func (s *generatedState) recordHold(l *generatedLock, holder string, age time.Duration) {
	l.Status.FencingToken = 2
	h := &v1alpha1.LockHistory{RecordedSince: l.CreationTimestamp, RecordedUntil: ago(0), FencingToken: 2, RunsRecordedSince: &l.CreationTimestamp}
	h.Turns = []v1alpha1.PastTurn{{Holder: holder, State: v1alpha1.TurnReleased, FencingToken: 1, HeldSince: ago(age), Until: new(ago(age - 30*time.Minute))}}
	h.OwnerReferences = []metav1.OwnerReference{{UID: l.UID}}
	s.store(h, hostNamespace, l.Name, 0)
}

// addPast adds a Job that has waited for a holder, and perhaps for a cooldown. It can be the last run of a CronJob.
func (s *generatedState) addPast(l *generatedLock) {
	age, waited, namespace := s.pastAge(), 30*time.Minute, s.requester(l)
	blocker := "held by LockClaim/" + l.Name + "-blocker for 30m."
	s.recordHold(l, "LockClaim/"+l.Name+"-blocker", age)
	if s.has("cooldown", 0.3) {
		l.Spec.MinHoldSeconds = 3600
		waited = time.Hour
		blocker += " The lock was in cooldown for 30m"
	}
	scheduled := ago(age)
	job := s.finishedJob(namespace, fmt.Sprint(l.Name, "-nightly-", scheduled.Unix()/60), l.Name, 2, age, waited)
	s.blockers[job.Name] = blocker
	if age < 24*time.Hour || !s.has("old CronJob", 0.5) {
		return
	}
	cron := &batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: "0 0 * * 3"}, Status: batchv1.CronJobStatus{LastScheduleTime: &scheduled}}
	cron.Annotations = map[string]string{v1alpha1.LockAnnotation: lockAnnotation(namespace, l.Name)}
	s.store(cron, namespace, l.Name+"-nightly", 8*24*time.Hour)
	job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	job.Annotations[batchv1.CronJobScheduledTimestampAnnotation] = scheduled.Truncate(time.Minute).Format(time.RFC3339)
	s.blockers[cron.Name] = blocker
}

// grantTo stores a hold that is an hour old.
func grantTo(l *generatedLock, w v1alpha1.Waiter) {
	l.Status.FencingToken++
	l.Status.Holders = []v1alpha1.Hold{{
		Owner: w.Owner, Ref: w.Ref, Mode: w.Mode, Permits: w.Permits, FencingToken: l.Status.FencingToken, AcquireTime: metav1.NewMicroTime(ago(time.Hour).Time),
	}}
	l.state = diagnosis.Held
}

func (s *generatedState) holdByClaim(l *generatedLock, claim *v1alpha1.LockClaim) {
	grantTo(l, protocol.ClaimWaiter(l.Spec, claim))
	claim.Status.FencingToken = l.Status.FencingToken
}

func (s *generatedState) holdByJob(l *generatedLock, namespace string) *batchv1.Job {
	job := s.newJob(namespace, l.Name+"-holder", l.Name, time.Hour)
	grantTo(l, protocol.JobRequest(l.Spec, job).Waiter)
	markStarted(job, l.Status.FencingToken, time.Hour)
	return job
}

func (s *generatedState) addHolder(l *generatedLock) {
	namespace := s.requester(l)
	switch {
	case l.Spec.MinHoldSeconds > 0:
		l.Status.ClosedSeconds = 600
		l.state = diagnosis.Cooldown
	case namespace == guestNamespace && s.has("stuck guest", 0.3):
		s.holdByJob(l, namespace).Spec.Parallelism = new(int32(0))
		l.state = diagnosis.Stuck
	case s.has("pause", 0.1):
		s.holdByClaim(l, s.newPause(l))
		l.state = diagnosis.Paused
	case s.has("deleted holder", 0.1):
		s.remove(s.holdByJob(l, namespace))
		s.stopController(l)
	case s.has("expired lease", 0.1):
		grantTo(l, v1alpha1.Waiter{Owner: "worker", Mode: v1alpha1.Exclusive, Permits: 1})
		l.Status.Holders[0].LeaseDurationSeconds = new(int32(15))
		l.Status.Holders[0].ExpiryTime = new(metav1.NewMicroTime(ago(time.Minute).Time))
		l.ManagedFields = []metav1.ManagedFieldsEntry{{Time: new(ago(time.Minute))}}
		s.stopController(l)
	case s.random.IntN(2) == 0:
		s.addRunningPod(s.holdByJob(l, namespace))
	case s.random.IntN(3) > 0:
		s.holdByClaim(l, s.newClaim(namespace, l.Name+"-holder", l.Name, time.Hour))
	}
}

func (s *generatedState) addRunningPod(job *batchv1.Job) {
	job.Status.Active = 1
	job.Status.Ready = new(int32(1))
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	pod.Labels = map[string]string{v1alpha1.GatedLabel: "true", batchv1.ControllerUidLabel: string(job.UID)}
	s.store(pod, job.Namespace, job.Name+"-pod", time.Hour)
}

// stopController adds the expired Lease of the controller that has left a lock behind.
func (s *generatedState) stopController(l *generatedLock) {
	l.state = diagnosis.Stuck
	lease := &coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{RenewTime: new(metav1.NewMicroTime(ago(time.Hour).Time)), LeaseDurationSeconds: new(int32(15))}}
	s.store(lease, v1alpha1.ControllerNamespace, diagnosis.LeaderLease, time.Hour)
}

func (s *generatedState) newPause(l *generatedLock) *v1alpha1.LockClaim {
	claim := s.newClaim(hostNamespace, protocol.PausePrefix+l.Name, l.Name, time.Hour)
	pause := protocol.PauseClaim(client.ObjectKeyFromObject(l.DistLock), "upgrade", "upgrade")
	claim.Annotations = pause.Annotations
	claim.Spec = pause.Spec
	return claim
}

// enqueue stores a waiter as the controller does.
func enqueue(l *generatedLock, w v1alpha1.Waiter) {
	l.Status.Waiting++
	if len(l.Status.Queue) < v1alpha1.MaxQueue {
		l.Status.Queue = append(l.Status.Queue, w)
	}
}

func (s *generatedState) addQueue(l *generatedLock) {
	if l.state == diagnosis.Held && s.has("pending pause", 0.25) {
		enqueue(l, protocol.ClaimWaiter(l.Spec, s.newPause(l)))
		l.state = diagnosis.Paused
	}
	if s.has("deleted waiter", 0.1) {
		job := s.newJob(s.requester(l), l.Name+"-left", l.Name, time.Hour)
		enqueue(l, protocol.JobRequest(l.Spec, job).Waiter)
		l.waiting++
		s.remove(job)
		s.stopController(l)
	}
	count := s.random.IntN(4)
	if s.has("long queue", 0.12) {
		count += v1alpha1.MaxQueue + 1
	}
	s.addWaiters(l, count)
}

func (s *generatedState) addWaiters(l *generatedLock, count int) {
	l.waiting += count
	for i := range count {
		namespace, name, age := s.requester(l), fmt.Sprint(l.Name, "-waiter", i), time.Duration(50-i)*time.Minute
		if s.random.IntN(4) == 0 {
			enqueue(l, protocol.ClaimWaiter(l.Spec, s.newClaim(namespace, name, l.Name, age)))
		} else {
			enqueue(l, protocol.JobRequest(l.Spec, s.newJob(namespace, name, l.Name, age)).Waiter)
		}
	}
}

func (s *generatedState) addMultiLockWaiter() {
	s.newJob(hostNamespace, "both", s.locks[0].Name+","+s.locks[1].Name, time.Hour)
	s.locks[0].waiting++
	s.locks[1].waiting++
}

// addMultiLockPast adds a Job that its second lock has delayed.
func (s *generatedState) addMultiLockPast() {
	age := s.pastAge()
	s.recordHold(s.newLock("alpha"), "LockClaim/bystander", age+25*time.Minute)
	s.recordHold(s.newLock("beta"), "LockClaim/beta-blocker", age)
	s.finishedJob(hostNamespace, "transfer", "alpha,beta", 2, age, 30*time.Minute)
	s.blockers["transfer"] = "held by LockClaim/beta-blocker for 30m."
}

func (s *generatedState) addParent() {
	parent := s.newLock("orders")
	parent.Spec.PerKey = true
	if s.has("busy key", 0.6) {
		key := s.newLock("orders.busy")
		key.OwnerReferences = protocol.LockForKey(parent.DistLock, key.Name).OwnerReferences
		s.holdByClaim(key, s.newClaim(hostNamespace, "checkout", key.Name, time.Hour))
		parent.state = diagnosis.Busy
	}
	if s.has("deleted key", 0.6) {
		age := s.pastAge()
		s.finishedJob(hostNamespace, "payment", "orders.idle", 1, age, 0)
		s.finishedJob(hostNamespace, "refund", "orders.idle", 2, age, 15*time.Minute)
		s.blockers["refund"] = "held by Job/payment for 10m. The holder is unknown for the other 5m"
	}
}

// denySome takes permissions away, but not those for the locks.
func (s *generatedState) denySome() {
	for kind := range strings.FieldsSeq("Job CronJob LockClaim Pod Event LockHistory") {
		for _, namespace := range []string{hostNamespace, guestNamespace} {
			if s.random.IntN(3) == 0 {
				s.denied = append(s.denied, permission{kind: kind, namespace: namespace})
			}
		}
	}
}
