package importer

import (
	"cmp"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// timeToken stands for the current time.
const timeToken = 1000

// newLock returns a per-key parent, or any other lock that a user has created. hub can be empty.
func newLock(name string, token int64, hub string) *v1alpha1.DistLock {
	l := &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, ResourceVersion: "5"},
		Spec:       v1alpha1.DistLockSpec{PerKey: name == "orders"},
		Status:     v1alpha1.DistLockStatus{FencingToken: token},
	}
	if hub != "" {
		l.Spec.Hub = &v1alpha1.Hub{Name: hub}
	}
	return l
}

// newKey returns the key orders.1, as the controller creates it from a parent with this hub.
func newKey(token int64, hub string, records ...string) *v1alpha1.DistLock {
	l := protocol.LockForKey(newLock("orders", 0, hub), "orders.1")
	l.Status = v1alpha1.DistLockStatus{FencingToken: token, Done: records}
	return l
}

// planned is the part of a step that the plan decides.
type planned struct {
	name             string
	token            int64
	creates, isAhead bool
}

// planAll returns the steps of both stages, as if each step succeeded that has a lock to write.
func planAll(file, destination []*v1alpha1.DistLock) (all []planned, orphans int) {
	p := newPlan(file, timeToken)
	stored := newLockSet(destination)
	imported := lockSet{}
	lockSteps := p.lockSteps(stored)
	for _, st := range lockSteps {
		imported[st.name] = cmp.Or(st.stored, st.create)
	}
	keySteps, orphans := p.keySteps(stored, imported)
	for _, st := range slices.Concat(lockSteps, keySteps) {
		all = append(all, planned{name: st.name.Name, token: st.token, creates: st.stored == nil && st.create != nil, isAhead: st.isAhead})
	}
	return all, orphans
}

// Each lock gets a token that covers what the old cluster may have issued for it, unless its hub issues its tokens.
func TestPlan_Tokens(t *testing.T) {
	type locks = []*v1alpha1.DistLock
	withMinimum := newLock("ledger", 7, "")
	withMinimum.Spec.MinFencingToken = 3000
	neighbor := newLock("orders.1", 7, "")
	neighbor.Namespace = "other"
	for name, c := range map[string]struct {
		file, destination locks
		want              []planned
		orphans           int
	}{
		"a missing lock": {
			file: locks{newLock("ledger", 7, "")},
			want: []planned{{name: "ledger", token: timeToken, creates: true}},
		},
		"an existing lock": {
			file:        locks{newLock("ledger", 7, "")},
			destination: locks{newLock("ledger", 3, ""), newLock("unrelated", 3, "")},
			want:        []planned{{name: "ledger", token: timeToken}},
		},
		"a token ahead of the clock": {
			file: locks{newLock("ledger", 2000, "")},
			want: []planned{{name: "ledger", token: 2000, creates: true, isAhead: true}},
		},
		"a minimum ahead of the clock": {
			file: locks{withMinimum},
			want: []planned{{name: "ledger", token: 3000, creates: true, isAhead: true}},
		},
		"members are only copied": {
			file: locks{newLock("reports", 2000, "main"), newLock("ledger", 7, "main")},
			want: []planned{{name: "ledger", token: 7, creates: true}, {name: "reports", token: 2000, creates: true}},
		},
		"a parent covers a key that is not created": {
			file: locks{newKey(2000, ""), newLock("orders", 7, "")},
			want: []planned{{name: "orders", token: 2000, creates: true}, {name: "orders.1", token: 2000, isAhead: true}},
		},
		"a key with records": {
			file: locks{newLock("orders", 7, ""), newKey(8, "", "refund")},
			want: []planned{{name: "orders", token: timeToken, creates: true}, {name: "orders.1", token: timeToken, creates: true}},
		},
		"a key without its parent": {
			file:        locks{newKey(8, "")},
			destination: locks{newLock("orders", 3, "")},
			want:        []planned{{name: "orders", token: timeToken}, {name: "orders.1", token: timeToken}},
		},
		"a key whose parent is nowhere": {
			file:    locks{newKey(8, "", "refund")},
			want:    []planned{{name: "orders", token: timeToken}},
			orphans: 1,
		},
		"a member's key does not raise its parent": {
			file: locks{newLock("orders", 7, "main"), newKey(8, "main")},
			want: []planned{{name: "orders", token: 7, creates: true}, {name: "orders.1", token: 8}},
		},
		"a member's key raises a local parent": {
			file:        locks{newLock("orders", 7, "main"), newKey(8, "main")},
			destination: locks{newLock("orders", 3, "")},
			want:        []planned{{name: "orders", token: 8}, {name: "orders.1", token: 8}},
		},
		"keys that only the destination has": {
			file:        locks{newLock("orders", 2000, "")},
			destination: locks{newLock("orders", 3, ""), newKey(4, ""), newLock("orders.vip", 4, ""), newLock("orders.eu", 4, "europe")},
			want:        []planned{{name: "orders", token: 2000, isAhead: true}, {name: "orders.1", token: 2000}, {name: "orders.vip", token: 2000}},
		},
		"a move back raises the keys that leave the hub": {
			file:        locks{newLock("orders", 7, "")},
			destination: locks{newLock("orders", 3, "main"), newKey(4, "main"), newLock("orders.eu", 4, "europe")},
			want:        []planned{{name: "orders", token: timeToken}, {name: "orders.1", token: timeToken}},
		},
		"keys stay at the hub between members": {
			file:        locks{newLock("orders", 7, "main")},
			destination: locks{newLock("orders", 3, "main"), newKey(4, "main")},
			want:        []planned{{name: "orders", token: 7}},
		},
		"a dot without perKey": {
			file:        locks{newLock("ledger", 7, "")},
			destination: locks{newLock("ledger.eu", 4, "")},
			want:        []planned{{name: "ledger", token: timeToken, creates: true}},
		},
		"a key's name in another namespace": {
			file:        locks{newLock("orders", 7, "")},
			destination: locks{neighbor},
			want:        []planned{{name: "orders", token: timeToken, creates: true}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, orphans := planAll(c.file, c.destination)
			if !slices.Equal(got, c.want) || orphans != c.orphans {
				t.Errorf("got %+v and %d orphans, want %+v and %d", got, orphans, c.want, c.orphans)
			}
		})
	}
}
