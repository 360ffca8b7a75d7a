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
