package reserve

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A member cannot confirm a hold at its hub, so extend warns that its check was only local.
func TestExtend_WarnsAboutHubLock(t *testing.T) {
	t.Parallel()
	const ns = "member"
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}}}
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "mine"}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"}}
	claim.UID, claim.Status.FencingToken = "mine", 7
	held, err := protocol.State{Version: 7}.Grant(protocol.ClaimWaiter(l.Spec, claim), time.Now())
	fixture.Must(t, err)
	l.Status = held.Status
	var stderr strings.Builder
	p := cli.New(genericiooptions.IOStreams{ErrOut: &stderr}, "")
	c := &cli.Cluster{Plugin: p, WithWatch: fake.NewClientBuilder().WithScheme(cli.Scheme).WithObjects(l).Build(), Namespace: ns}
	fixture.Must(t, (&extendOptions{duration: time.Hour}).checkStillHeld(t.Context(), c, claim))
	if !strings.Contains(stderr.String(), "not at its hub") {
		t.Errorf("got %q, want a warning about the hub", stderr.String())
	}
}
