package inspect_test

import (
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// claimReader has one claim, and counts its reads.
type claimReader struct {
	client.Client // nil: any other request panics
	claim         *v1alpha1.LockClaim
	reads         int
}

func (r *claimReader) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	r.reads++
	r.claim.DeepCopyInto(into.(*v1alpha1.LockClaim))
	return nil
}

// A paused lock costs no request, unless the snapshot lacks the pause's claim. The result is the same.
func TestDiagnose_PauseFromSnapshot(t *testing.T) {
	pause := protocol.PauseClaim(types.NamespacedName{Namespace: "billing", Name: "ledger"}, "restore", "restore")
	pause.UID, pause.Status.FencingToken = "pause", 1
	owner, l := protocol.ClaimOwner(pause.UID), &v1alpha1.DistLock{}
	l.Namespace, l.Name = "billing", "ledger"
	l.Status.Holders = []v1alpha1.Hold{{Owner: owner, Ref: protocol.ClaimRef(pause.Name, pause.UID), FencingToken: 1}}
	for wantReads, claims := range [][]*v1alpha1.LockClaim{0: {pause}, 1: nil} {
		reader := &claimReader{claim: pause}
		u := (&diagnosis.Snapshot{Locks: []*v1alpha1.DistLock{l}, Claims: claims}).Usages().Of(l)
		report := inspect.Client{Client: reader, Warn: t.Errorf}.Diagnose(t.Context(), u)
		if reader.reads != wantReads || report.Outlook[owner] != "the hold ends when the lock is resumed" {
			t.Errorf("with %d claims in the snapshot, it has sent %d requests, and reports %+v", len(claims), reader.reads, report)
		}
	}
}
