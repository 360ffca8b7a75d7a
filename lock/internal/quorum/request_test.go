package quorum

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/backend"
)

// A quorum hold is valid for as long as a majority of its holds is.
func TestQuorum_ValidUntilMajorityExpires(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		left     []time.Duration
		majority int
		want     time.Duration
	}{
		{[]time.Duration{3, 9, 5}, 2, 5},
		{[]time.Duration{-4, 9, -1}, 2, -1},
		{[]time.Duration{9, 7}, 2, 7},
		{[]time.Duration{9}, 2, 0},
		{[]time.Duration{1, 2, 3, 4, 5}, 3, 3},
	} {
		if got := nthLongest(slices.Clone(c.left), c.majority); got != c.want {
			t.Errorf("%d of %v: %d, want %d", c.majority, c.left, got, c.want)
		}
	}
}

// A quorum request waits in the cluster where the lock is held.
func TestQuorum_WaitsWhereLockIsHeld(t *testing.T) {
	t.Parallel()
	b := &backend.Backend{Config: backend.Config{REST: &rest.Config{}}}
	held, silent, none := lockerr.ErrHeld, lockerr.ErrNoResponse, lockerr.ErrNoLock
	for name, c := range map[string]struct {
		waited bool
		errs   []error
		at     int
		fails  error
	}{
		"the first rejection":                 {false, []error{nil, held, held}, 1, nil},
		"one does not respond":                {false, []error{silent, nil, nil}, 1, nil},
		"one is unavailable, and one rejects": {false, []error{silent, nil, held}, 2, nil},
		"a majority does not respond":         {false, []error{silent, silent, nil}, 0, silent},
		"the same, after a wait":              {true, []error{silent, silent, nil}, 2, nil},
		"none responds any longer":            {true, []error{silent, silent, silent}, -1, nil},
		"most have no such lock":              {true, []error{none, nil, none}, 0, none},
		"one has no such lock":                {false, []error{none, nil, nil}, 1, nil},
		"most grants were lost at once":       {waited: true, errs: []error{lockerr.ErrLost, lockerr.ErrLost, nil}, at: 2},
		"most attempts have timed out":        {waited: true, errs: []error{context.DeadlineExceeded, context.DeadlineExceeded, nil}, at: 2},
		"all granted it, and no mark":         {true, []error{nil, nil, nil}, 0, nil},
	} {
		at, err := (&request{members: Members{b, b, b}, queued: c.waited}).nextMember(t.Context(), c.errs)
		if at != c.at || !errors.Is(err, c.fails) {
			t.Errorf("%s: in %d, %v; want %d, %v", name, at, err, c.at, c.fails)
		}
	}
}
