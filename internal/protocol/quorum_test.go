package protocol

import (
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Any two majorities share a cluster.
func TestQuorum_MajoritiesIntersect(t *testing.T) {
	for _, n := range []int{3, 5, 7} {
		if m := Majority(n); 2*m <= n || 2*(n-m) >= n {
			t.Errorf("%d of %d", m, n)
		}
	}
}

// A grant after a mark has a greater token than the mark.
func TestQuorum_NextGrantExceedsStoredToken(t *testing.T) {
	alone := v1alpha1.Waiter{Owner: "a", Mode: v1alpha1.Exclusive, Permits: 1}
	held, err := State{Version: 10}.Grant(alone, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	marked, err := held.Mark("a", 10, 5000)
	if err != nil || marked.Status.FencingToken != 5000 || marked.Status.Holders[0].FencingToken != 10 {
		t.Fatalf("%+v, %v", marked.Status, err)
	}
	if same, err := marked.Mark("a", 10, 4000); err != nil || same.Differs(marked) {
		t.Errorf("a lower mark: %+v, %v", same.Status, err)
	}
	free, err := marked.Release("a", 10, 0, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	free.Version, free.issuedToken = 12, 0
	alone.Owner = "b"
	if next, err := free.Grant(alone, time.Time{}); err != nil || next.Status.Holders[0].FencingToken != 5001 {
		t.Errorf("the next one has %+v, %v", next.Status, err)
	}
}

// Only a holder can mark the lock with a token.
func TestQuorum_OnlyHolderStoresToken(t *testing.T) {
	held := State{Status: v1alpha1.DistLockStatus{FencingToken: 10, Holders: []v1alpha1.Hold{{Owner: "a", FencingToken: 10}}}}
	revoked := held.clone()
	revoked.Status.Holders[0].RevokeTime = &metav1.MicroTime{}
	for name, c := range map[string]struct {
		s     State
		owner string
		token int64
		want  error
	}{
		"another one":     {held, "b", 10, ErrNotHeld},
		"an earlier hold": {held, "a", 9, ErrNotHeld},
		"revoked hold":    {revoked, "a", 10, ErrRevoked},
		"free lock":       {State{}, "a", 10, ErrNotHeld},
	} {
		if s, err := c.s.Mark(c.owner, c.token, 5000); !errors.Is(err, c.want) || s.Status.FencingToken == 5000 {
			t.Errorf("%s: %v, token %d", name, err, s.Status.FencingToken)
		}
	}
}
