package report

import (
	"context"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// LogDecisions logs the stored decisions, to explain afterwards why a Job ran when it did. Writes by clients are not
// logged, because a busy lock would flood the log.
func LogDecisions(ctx context.Context, lock types.NamespacedName, e protocol.Effects) {
	for _, d := range []struct {
		what  string
		holds []v1alpha1.Hold
	}{{"released", e.Released}, {"expired", e.Expired}, {"revoked", e.Revoked}, {"granted", e.Granted}} {
		for _, h := range d.holds {
			what := d.what
			if what == "granted" && h.RevokeTime != nil {
				what = "blocked until a Job that ran without the lock has stopped"
			}
			log.FromContext(ctx).Info(what, "lock", lock.String(), "owner", h.Owner, "token", h.FencingToken)
		}
	}
}

// LogRejected logs a request that can't be granted. Callers do it once for each reason.
func LogRejected(ctx context.Context, lock types.NamespacedName, owner string, why error) {
	log.FromContext(ctx).Info("refused", "lock", lock.String(), "owner", owner, "why", why.Error())
}
