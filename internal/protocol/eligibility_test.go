package protocol_test

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A run that can never be granted fails once its CronJob has been corrected. Otherwise it would wait indefinitely, and
// keep a CronJob that forbids concurrent runs from creating another.
func TestAnnotationsAtFault_CorrectionEndsRun(t *testing.T) {
	guest := bound(exclusive("guest"))
	guest.Ref = protocol.MarkRef(protocol.JobRef("run", "1"), false, "billing")
	for name, c := range map[string]struct {
		spec      v1alpha1.DistLockSpec
		request   protocol.Request
		corrected string
	}{
		"invalid permits": {request: protocol.Request{Invalid: errors.New("not a number")}, corrected: v1alpha1.PermitsAnnotation},
		"only Shared is allowed": {
			spec:    v1alpha1.DistLockSpec{AllowedNamespaces: []string{v1alpha1.AnyNamespace}},
			request: protocol.Request{Waiter: guest}, corrected: v1alpha1.ModeAnnotation,
		},
		"a hub lock among several": {spec: ofHub, request: multiLockRequest("run"), corrected: v1alpha1.LockAnnotation},
	} {
		atFault := protocol.State{Spec: c.spec}.AnnotationsAtFault(c.request, "app")
		facts := protocol.StartFacts{
			Scheduled: true,
			Waiter:    &protocol.UngrantableWaiter{AtFault: atFault, Lasted: protocol.RepairDelay},
			CronJob:   &protocol.CronJobChange{Annotations: []string{c.corrected}},
		}
		if facts.Verdict().Answer != protocol.FailAsOutdated {
			t.Errorf("%s: the run keeps waiting for a change of %v", name, atFault)
		}
	}
}

// Only a hub lock rejects a Job that names a pause, and even there its pods must block the lock if it is running without a hold.
func TestCheckEligible_NamedPauseAtHub(t *testing.T) {
	hub := &v1alpha1.Hub{Name: "main"}
	for name, c := range map[string]struct {
		hub     *v1alpha1.Hub
		running bool
		want    error
	}{
		"local lock":        {},
		"hub lock":          {hub: hub, want: protocol.ErrPausedAtHub},
		"hub lock, running": {hub: hub, running: true},
	} {
		r := protocol.Request{Waiter: v1alpha1.Waiter{Ref: protocol.JobRef("fix", "1")}, DuringPause: "freeze", Running: c.running}
		if err := (protocol.State{Spec: v1alpha1.DistLockSpec{Hub: c.hub}}).CheckEligible(r, "billing"); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
