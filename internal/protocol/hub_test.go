package protocol_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var ofHub = v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}}

// granted returns a request that the hub has granted with the given token, or has not granted for zero.
func granted(r protocol.Request, token int64) protocol.Request {
	r.AtHub = protocol.AtHub{Token: token, ConfirmedAt: noon}
	return r
}

// A hub lock is granted to the request that holds it at the hub.
func TestHub_LocalGrantRequiresHubGrant(t *testing.T) {
	a, b := requestAt(bound(exclusive("a")), 1, 1), requestAt(bound(exclusive("b")), 2, 2)
	s1, s2 := requestAt(bound(shared("a", 1)), 1, 1), requestAt(bound(shared("b", 1)), 2, 2)
	runs := a
	runs.Running = true
	mutex := granted(a, 7)
	mutex.OnSemaphore = &s1.Waiter
	slot, allSlots := mutex, granted(a, 7)
	slot.AtHub.HasSlots = true
	allSlots.AtHub.HasSlots = true
	lastChance := granted(s2, 8)
	lastChance.TimedOut = true
	const notYet = "; because not granted by its hub"
	checkDecisions(t, map[string]decideCase{
		"none before the hub has decided": {spec: ofHub, waiting: []protocol.Request{granted(a, 0), granted(b, 0)},
			want: "free < a b", effects: "waiting a b" + notYet},
		"the second local waiter, with the hub's token": {spec: ofHub, waiting: []protocol.Request{granted(a, 0), granted(b, 7)},
			want: "b=7 < a", effects: "granted b=7; waiting a" + notYet},
		"all with the same token in one write": {spec: ofHub, waiting: []protocol.Request{granted(s1, 7), granted(s2, 7)},
			want: "a~7 b~7", effects: "granted a~7; granted b~7"},
		"one token in each write, the lowest first": {spec: ofHub, waiting: []protocol.Request{granted(s1, 8), granted(s2, 7)},
			want: "b~7 < a", effects: "granted b~7; waiting a; because other requests are queued for the lock"},
		"no timeout while only the next write is missing": {spec: ofHub, waiting: []protocol.Request{granted(s1, 7), lastChance},
			want: "a~7 < b", effects: "granted a~7; waiting b; because other requests are queued for the lock"},
		"no local cooldown, which would consume a token": {spec: v1alpha1.DistLockSpec{Hub: ofHub.Hub, MinHoldSeconds: 60},
			given: given(decide(protocol.Observed{Requests: []protocol.Request{granted(a, 7)}})),
			holds: factsOf("a", protocol.HoldFacts{Ended: true}), waiting: []protocol.Request{granted(b, 8)},
			want: "b=8", effects: "granted b=8; released a=7"},
		"Exclusive by default":              {spec: ofHub, waiting: []protocol.Request{mutex}, want: "a=7", effects: "granted a=7"},
		"Shared if the hub grants a slot":   {spec: ofHub, waiting: []protocol.Request{slot}, want: "a~7", effects: "granted a~7"},
		"Exclusive with slots if requested": {spec: ofHub, waiting: []protocol.Request{allSlots}, want: "a=7", effects: "granted a=7"},
		"none while pods run without the lock": {spec: ofHub, waiting: []protocol.Request{granted(runs, 0), granted(b, 7)},
			want: "free < a b", effects: "waiting a b" + heldSuffix},
	})
}

// A hub's token is used only if it exceeds the local one.
func TestHub_TokensMustIncrease(t *testing.T) {
	s := newServer(1000, ofHub)
	hold := func(r protocol.Request) error { return decide(protocol.Observed{Requests: []protocol.Request{r}})(s) }
	if err := hold(granted(requestAt(bound(shared("a", 1)), 1, 1), 500)); err != nil {
		t.Fatal(err)
	}
	if err := hold(granted(requestAt(bound(shared("b", 1)), 1, 1), 500)); err != nil { // the hub has granted both in one write
		t.Fatal(err)
	}
	if got := show(s.lock.Status); got != "a~500 < b" { // 501 may be the token of the hub's next writer
		t.Errorf("Shared holds with the same token at the hub: %s", got)
	}
	ended := protocol.HoldFacts{Ended: true}
	next := granted(requestAt(bound(exclusive("c")), 1, 1), 499)
	after, e := protocol.Decide(s.read(), protocol.Observed{Requests: []protocol.Request{next}, Holds: map[string]protocol.HoldFacts{"a": ended, "b": ended}}, noon)
	if len(after.Status.Holders) > 0 || e.BlockedBy == nil || !strings.Contains(e.BlockedBy.Error(), "--to 500") {
		t.Errorf("a lower token was granted, or no remedy is reported: %v, %v", after.Status.Holders, e.BlockedBy)
	}
}

// A Shared hold is not granted with a hub token that is far below the local one.
func TestHub_SharedHoldNeedsRecentToken(t *testing.T) {
	s := newServer(100_000, ofHub)
	if err := decide(protocol.Observed{Requests: []protocol.Request{granted(requestAt(bound(shared("a", 1)), 1, 1), 90_000)}})(s); err != nil {
		t.Fatal(err)
	}
	after, e := protocol.Decide(s.read(), protocol.Observed{Requests: []protocol.Request{granted(requestAt(bound(shared("b", 1)), 1, 1), 500)}}, noon)
	if len(after.Status.Holders) != 1 || e.BlockedBy == nil || !strings.Contains(e.BlockedBy.Error(), "--to 90000") {
		t.Errorf("granted with a much lower token: %v, %v", after.Status.Holders, e.BlockedBy)
	}
}

// Programs write locks directly, and must not acquire one that another cluster may hold.
func TestHub_NoDirectAcquisition(t *testing.T) {
	s := newServer(100, ofHub).read()
	if next, err := s.Acquire(exclusive("a"), noon); err == nil || len(next.Status.Holders) > 0 {
		t.Errorf("taken: %+v, error %v", next.Status, err)
	}
	s.Status.Queue = []v1alpha1.Waiter{bound(exclusive("a"))}
	if next := s.HandOver(noon); len(next.Status.Holders) > 0 {
		t.Errorf("handed over: %+v", next.Status)
	}
	requestAt := func(v1alpha1.DistLockSpec) v1alpha1.Waiter { return bound(exclusive("a")) }
	if _, err := protocol.GrantAll([]protocol.State{s}, requestAt, 0, noon); err == nil {
		t.Error("taken together with others")
	}
}

// A hold that came from a hub is renewed there.
func TestHub_HoldRenewedAtHub(t *testing.T) {
	s := newServer(100, ofHub)
	if err := decide(protocol.Observed{Requests: []protocol.Request{granted(requestAt(bound(exclusive("a")), 1, 1), 7)}})(s); err != nil {
		t.Fatal(err)
	}
	at := noon.Add(time.Minute)
	next, _ := protocol.Decide(s.read(), protocol.Observed{Holds: factsOf("a", protocol.HoldFacts{RenewedAtHub: at})}, noon)
	if got := next.Status.Holders[0].RenewTime.Time; !got.Equal(at) {
		t.Errorf("renewed at %s, want %s", got, at)
	}
	next, _ = protocol.Decide(next, protocol.Observed{Holds: factsOf("a", protocol.HoldFacts{RenewedAtHub: noon})}, noon)
	if got := next.Status.Holders[0].RenewTime.Time; !got.Equal(at) {
		t.Errorf("an earlier renewal changed it to %s", got)
	}
	next.Status.Holders[0].RevokeTime = new(metav1.NewMicroTime(at))
	next, _ = protocol.Decide(next, protocol.Observed{Holds: factsOf("a", protocol.HoldFacts{RenewedAtHub: at.Add(time.Minute)})}, noon)
	if got := next.Status.Holders[0].RenewTime.Time; !got.Equal(at) {
		t.Errorf("a revoked hold was renewed at %s", got)
	}
}

// The claim at the hub makes the same request as the local waiter.
func TestHub_ClaimMirrorsRequest(t *testing.T) {
	lock := types.NamespacedName{Namespace: "payments", Name: "ledger"}
	spec := v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main", LostAfterSeconds: new(int32(600))}}
	r := requestAt(bound(shared("a", 1)), 1, 1)
	r.Permits, r.Once, r.Ahead = 3, "schema-42", 10*time.Minute
	r.Ref = protocol.JobRef(strings.Repeat("j", 199)+"-x", "5d0c3f1e-0000-4000-8000-000000000000")
	c := protocol.ClaimAtHub(lock, spec, r, 5*time.Minute, 30*time.Second, true)
	switch got := c.Spec; {
	case got.LockName != "payments/ledger" || *got.Mode != v1alpha1.Shared || *got.Permits != 3 || got.Once != r.Once || got.IfHeld != v1alpha1.SkipIfHeld:
		t.Errorf("the hub claim requests %+v", got)
	case *got.AheadSeconds != 900:
		t.Errorf("is served %d seconds earlier, want the 15 minutes that the Job has", *got.AheadSeconds)
	case *got.RenewSeconds != 600+60+30+180:
		t.Errorf("lasts %d seconds: not long enough for the pods to end, or too long", *got.RenewSeconds)
	}
	if !strings.HasSuffix(c.Name, "j-5d0c3f1e-0000-4000-8000-000000000000") || len(c.Name) > 253 {
		t.Errorf("is called %s", c.Name)
	}
	longer := spec
	longer.Hub = &v1alpha1.Hub{Name: "main", LostAfterSeconds: new(int32(3600))}
	byHand := r
	byHand.Ref = protocol.ClaimRef("by-hand", r.Ref.UID)
	if c := protocol.ClaimAtHub(lock, spec, byHand, 0, 0, false); c.Spec.RenewSeconds != nil || !protocol.FitsAtHub(c, spec) {
		t.Errorf("a LockClaim's hub claim expires after %d seconds, although its work can't be stopped", *c.Spec.RenewSeconds)
	}
	if !protocol.FitsAtHub(c, spec) || protocol.FitsAtHub(c, longer) || protocol.FitsAtHub(c, ofHub) {
		t.Error("a claim must last as long as the lock currently requires")
	}
	if c = protocol.ClaimAtHub(lock, ofHub, r, 2*time.Hour, 0, false); *c.Spec.AheadSeconds != 3600 || c.Spec.RenewSeconds != nil || c.Spec.IfHeld != "" {
		t.Errorf("the hub claim requests %+v", c.Spec)
	}
	if (protocol.State{Spec: spec}).CanServe(c, r) {
		t.Error("a claim from before lostAfterSeconds was set is still used")
	}
	semaphore := spec
	semaphore.Capacity = new(int32(4))
	if c = protocol.ClaimAtHub(lock, semaphore, r, 0, 0, false); c.Spec.Mode != nil || *c.Spec.Permits != 3 {
		t.Errorf("in a hub without a capacity, so many as like would hold the lock: %+v", c.Spec)
	}
}

// A claim at the hub identifies the request that it represents.
func TestHub_ClaimIdentifiesRequester(t *testing.T) {
	lock := types.NamespacedName{Namespace: "shop", Name: "pay"}
	const uid = "0b1f8a52-6a3c-4f0e-9d57-2f5f0c8f7a11"
	for _, ref := range []*v1alpha1.ObjectRef{protocol.JobRef("pay-1", uid), protocol.ClaimRef(strings.Repeat("long.", 50), uid)} {
		c := protocol.ClaimAtHub(lock, v1alpha1.DistLockSpec{}, protocol.Request{Waiter: v1alpha1.Waiter{Ref: ref}}, 0, 0, false)
		if found, namespace := protocol.RepresentedBy(c); !reflect.DeepEqual(found, ref) || namespace != "shop" {
			t.Errorf("it represents %v in %q, want %v", found, namespace, ref)
		}
		renamed := c.DeepCopy()
		renamed.Name = "short"
		if found, _ := protocol.RepresentedBy(renamed); found != nil {
			t.Errorf("a claim without a uid in its name represents %v", found)
		}
		delete(c.Annotations, v1alpha1.ForAnnotation)
		if found, _ := protocol.RepresentedBy(c); found != nil {
			t.Errorf("a manually created claim represents %v", found)
		}
	}
}

// A hub claim's condition determines whether it holds the lock or has ended.
func TestHub_ClaimConditions(t *testing.T) {
	for _, told := range []struct {
		status      metav1.ConditionStatus
		reason      string
		holds, over bool
	}{
		{metav1.ConditionTrue, v1alpha1.ReasonGranted, true, false},
		{metav1.ConditionFalse, v1alpha1.ReasonWaiting, false, false},
		{metav1.ConditionFalse, v1alpha1.ReasonRevoked, false, true},
		{metav1.ConditionFalse, v1alpha1.ReasonLost, false, true},
		{metav1.ConditionFalse, v1alpha1.ReasonLockHeld, false, true},
		{metav1.ConditionFalse, v1alpha1.ReasonWaitTimeout, false, true},
		{metav1.ConditionFalse, v1alpha1.ReasonAlreadyDone, false, true},
	} {
		c := &v1alpha1.LockClaim{Status: v1alpha1.LockClaimStatus{Conditions: []metav1.Condition{{Type: v1alpha1.GrantedCondition, Status: told.status, Reason: told.reason}}}}
		if holds, over := lockclaim.HoldsAtHub(c), lockclaim.HasEndedAtHub(c); holds != told.holds || over != told.over {
			t.Errorf("%s: holds %t, ended %t", told.reason, holds, over)
		}
		c.DeletionTimestamp = &metav1.Time{Time: time.Now()}
		if lockclaim.HoldsAtHub(c) {
			t.Errorf("%s: a claim that is being deleted holds nothing", told.reason)
		}
	}
	if fresh := (&v1alpha1.LockClaim{}); lockclaim.HoldsAtHub(nil) || lockclaim.HoldsAtHub(fresh) || lockclaim.HasEndedAtHub(fresh) {
		t.Error("a claim without a response is waiting")
	}
}

// Another replica may delete a claim whose token was withdrawn, so nothing may start under it.
func TestHub_WithdrawnClaimBacksNoHold(t *testing.T) {
	for withdrawn, want := range map[int64]bool{6: true, 7: false} {
		if got := protocol.BacksHold(claimWith(v1alpha1.ReasonGranted, 7), 7, withdrawn); got != want {
			t.Errorf("with %d withdrawn: got %t, want %t", withdrawn, got, want)
		}
	}
}

// A member deletes a hub claim only if nothing can run under it.
func TestDisposalOf_Table(t *testing.T) {
	type requester = protocol.HubClaimRequester
	holding := claimWith(v1alpha1.ReasonGranted, 7)
	for name, c := range map[string]struct {
		claim     *v1alpha1.LockClaim
		requester requester
		want      protocol.Disposal
	}{
		"gone":           {holding, requester{}, protocol.DeleteClaim},
		"running":        {holding, requester{Running: true}, protocol.KeepClaim},
		"about to start": {holding, requester{Waiting: true}, protocol.WithdrawFirst},
		"withdrawn":      {holding, requester{Waiting: true, RevokedToken: 7}, protocol.DeleteClaim},
		"queued":         {claimWith(v1alpha1.ReasonWaiting, 0), requester{Waiting: true}, protocol.KeepClaim},
		"lost":           {claimWith(v1alpha1.ReasonLost, 0), requester{Waiting: true}, protocol.DeleteClaim},
	} {
		if got := protocol.DisposalOf(c.claim, c.requester); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// A run that was created after a yield keeps its hub claim. Otherwise each new claim would be replaced before it was used.
func TestHub_ClaimAfterYield(t *testing.T) {
	s := protocol.State{Spec: ofHub}
	for created, want := range map[int64]bool{9: false, 11: true} {
		r := protocol.Request{Waiter: v1alpha1.Waiter{Ref: protocol.JobRef("run", "1")}, Since: time.Unix(created, 0)}
		claim := protocol.ClaimAtHub(types.NamespacedName{Name: "a"}, ofHub, r, 0, 0, false)
		r.Move = protocol.Move{To: 10, Created: created}
		if got := s.CanServe(claim, r); got != want {
			t.Errorf("created in second %d: got %t, want %t", created, got, want)
		}
	}
}

// A change of priority moves a hub claim by the difference. A wrong move would let it overtake other clusters' requests,
// or replace an earlier move with a value that the hub ignores.
func TestMoveAtHub_Table(t *testing.T) {
	for name, c := range map[string]struct {
		ahead            time.Duration
		fromOlderReplica bool
		want             string // empty if the claim is not moved
	}{
		"raised":                      {ahead: 3 * time.Minute, want: "120"},
		"initial priority is unknown": {ahead: time.Minute, fromOlderReplica: true},
		"beyond the hub's limit":      {ahead: 2 * time.Hour},
	} {
		r := protocol.Request{Waiter: v1alpha1.Waiter{Ref: protocol.JobRef("run", "1")}, Ahead: time.Minute}
		claim := protocol.ClaimAtHub(types.NamespacedName{Name: "a"}, ofHub, r, 0, 0, false)
		if c.fromOlderReplica {
			delete(claim.Annotations, v1alpha1.InitialAheadAnnotation)
		}
		r.Ahead = c.ahead
		seconds, mustWrite := protocol.MoveAtHub(claim, r)
		if got := valueIf(mustWrite, seconds); got != c.want {
			t.Errorf("%s: moved by %q, want %q", name, got, c.want)
		}
	}
}

// A member grants nothing while its token exceeds the hub's. Neither an import nor the deletion of a key may cause that.
func TestHub_MemberTokenIsNotRaised(t *testing.T) {
	member := lockWith(ofHub)
	exported := &v1alpha1.DistLock{Spec: member.Spec, Status: member.Status}
	idleKey := protocol.State{Version: 100, Spec: ofHub, Status: v1alpha1.DistLockStatus{FencingToken: 5000}}
	for name, token := range map[string]int64{
		"import":      protocol.TokenToImport(exported, noon.UnixMilli()),
		"deleted key": idleKey.TokenToKeep(),
	} {
		if err := member.Raise(token).CheckHubToken(8); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
