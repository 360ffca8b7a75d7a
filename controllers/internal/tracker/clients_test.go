package tracker

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func claimOfWorker(uid types.UID, annotations map[string]string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{UID: uid, Annotations: annotations}, Spec: v1alpha1.LockClaimSpec{Client: "worker"}}
}

// The waiting claims of a silent client are deleted, because each would block the lock for a lease. A healthy client
// must keep its place in the queue.
func TestClientSilence_Table(t *testing.T) {
	type claims = []*v1alpha1.LockClaim
	var (
		created     = claimOfWorker("a", nil)
		unconfirmed = claimOfWorker("a", map[string]string{v1alpha1.UnconfirmedAnnotation: "true"})
		renewed     = claimOfWorker("a", map[string]string{v1alpha1.UnconfirmedAnnotation: "true", v1alpha1.RenewedAnnotation: "1"})
	)
	for name, c := range map[string]struct {
		anHourAgo, justNow claims // what the watch has delivered
		read               *v1alpha1.LockClaim
		isSilent           bool
	}{
		"has stopped renewing":            {anHourAgo: claims{unconfirmed}, read: unconfirmed, isSilent: true},
		"died after creating a new claim": {anHourAgo: claims{unconfirmed, claimOfWorker("b", nil)}, read: unconfirmed, isSilent: true},
		"has just promised to renew":      {anHourAgo: claims{created}, justNow: claims{unconfirmed}, read: unconfirmed},
		"has renewed, but the watch lags": {anHourAgo: claims{unconfirmed}, read: renewed},
	} {
		seen, clock := newTracker()
		for _, claim := range c.anHourAgo {
			seen.ObserveLeasedClaim(claim)
		}
		clock.Step(time.Hour)
		for _, claim := range c.justNow {
			seen.ObserveLeasedClaim(claim)
		}
		silence, renews := seen.ClientSilence(c.read)
		if isSilent := renews && silence > 0; isSilent != c.isSilent {
			t.Errorf("%s: silent for %s, and renews is %t", name, silence, renews)
		}
	}
}
