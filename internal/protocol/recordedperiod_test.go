package protocol_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// recordAt records work as the controller does, at a Unix time.
func recordAt(s protocol.State, work string, second int64) protocol.State {
	next := s.Remember(work)
	return next.BeginPeriods(next.PeriodsToBegin(s), time.Unix(second, 0))
}

// A period begins with the write of a name's first record, notes each record that is removed, and ends with the name's last record.
func TestRecordedPeriod_FollowsRecords(t *testing.T) {
	s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 2}}
	expect := func(want string) {
		t.Helper()
		if got := fmt.Sprint(s.Status.RecordedPeriods); got != want {
			t.Fatalf("with the records %v, the periods are %s, want %s", s.Status.Done, got, want)
		}
	}
	s = recordAt(s, "named", 5)
	expect("[]")
	s = recordAt(s, "a@10", 35)
	s = recordAt(s, "a@40", 45)
	expect("[{a 35 0 []}]")
	s = recordAt(s, "a@50", 55)
	expect("[{a 35 10 []}]")
	s = s.Forget("a@50").Forget("a@60")
	expect("[{a 35 10 [50]}]")
	s = recordAt(s, "a@50", 65)
	expect("[{a 35 10 []}]")
	s = recordAt(s, "b@70", 75)
	s = recordAt(s, "b@80", 85)
	expect("[{b 75 0 []}]")
}

// A lock that joins a hub ends its periods, and begins none, because other clusters can do the work.
func TestRecordedPeriod_Hub(t *testing.T) {
	s := recordAt(protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 2}}, "a@10", 15)
	if s.EndInterruptedPeriods().Differs(s) {
		t.Error("the period has ended without a hub")
	}
	s.Spec = v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "hub"}}
	s = recordAt(s.EndInterruptedPeriods(), "a@20", 25)
	if period := s.RecordedPeriod("a"); period.Since != 0 {
		t.Errorf("the period is %+v", period)
	}
}

// However many records are removed, the periods fit the schema, and a removed time never looks as if it were missing.
func TestRecordedPeriod_Limits(t *testing.T) {
	s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 1}}
	for second := range int64(102) {
		work := fmt.Sprint("a@", second+1)
		s = recordAt(s, work, 1).Forget(work)
	}
	if period := s.RecordedPeriod("a"); len(period.Forgotten) != 10 || period.Forgotten[0] != 93 || period.Dropped != 92 {
		t.Errorf("the period is %+v", period)
	}
	for name := range 300 {
		work := fmt.Sprint(name, "@1")
		s = recordAt(s, work, 1).Forget(work)
	}
	if count := len(s.Status.RecordedPeriods); count != 100 {
		t.Errorf("the lock has %d periods", count)
	}
}
