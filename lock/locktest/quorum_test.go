package locktest_test

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// The holder stores its token in the whole majority, so that the next majority issues a greater one.
func TestQuorum_StoresGreatestToken(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, high *locktest.Server) {
		high.Apply("a", v1alpha1.DistLockSpec{MinFencingToken: 1000})
		low := locktest.New(t, "a")
		lost := locktest.New(t, "a")
		quorum, err := lock.NewQuorum(high.Client(), low.Client(), lost.Client())
		fixture.Must(t, err)
		restore := lost.Outage()
		defer restore()
		h, err := quorum.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		if stored := low.Status("a").FencingToken; h.Token() < 1000 || stored < h.Token() {
			t.Errorf("the holder has the token %d, and a cluster of its majority has %d", h.Token(), stored)
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
