package claimant

import (
	"io"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// grantedClaim returns the claim mine, which was granted the lock staging, and whose condition now has the given reason.
func grantedClaim(uid types.UID, reason string) *v1alpha1.LockClaim {
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "work", Name: "mine", UID: uid},
		Spec:       v1alpha1.LockClaimSpec{LockName: "staging"},
		Status:     v1alpha1.LockClaimStatus{FencingToken: 7},
	}
	status := metav1.ConditionFalse
	if reason == v1alpha1.ReasonGranted {
		status = metav1.ConditionTrue
	}
	lockclaim.SetCondition(claim, status, reason, "")
	return claim
}

// The hold in $DISTLOCK_CLAIM has ended if its claim is deleted, Lost, or replaced by one of the same name. That stops only the
// commands for its own lock.
func TestCheckNotEnded_StateOfClaim(t *testing.T) {
	acquired := grantedClaim("acquired", v1alpha1.ReasonGranted)
	for name, c := range map[string]struct {
		stored    *v1alpha1.LockClaim
		wantEnded bool
	}{
		"holding":                      {stored: acquired, wantEnded: false},
		"deleted":                      {stored: nil, wantEnded: true},
		"lost":                         {stored: grantedClaim(acquired.UID, v1alpha1.ReasonLost), wantEnded: true},
		"newer claim of the same name": {stored: grantedClaim("newer", v1alpha1.ReasonGranted), wantEnded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(enclosing.ClaimEnv, Handle(acquired))
			t.Setenv(v1alpha1.LockNameEnv, "staging")
			t.Setenv("HOME", t.TempDir()) // for homeID
			t.Setenv("XDG_CONFIG_HOME", "")
			api := fake.NewClientBuilder().WithScheme(cli.Scheme).Build()
			if c.stored != nil {
				fixture.Must(t, api.Create(t.Context(), c.stored.DeepCopy()))
			}
			plugin := cli.New(genericiooptions.IOStreams{ErrOut: io.Discard}, "")
			cluster := &cli.Cluster{Plugin: plugin, WithWatch: api, Config: locktest.New(t).Config(), Namespace: acquired.Namespace}

			err := CheckNotEnded(t.Context(), cluster, "staging")
			switch {
			case !c.wantEnded:
				fixture.Must(t, err)
			case err == nil || cli.ExitCode(err) != cli.ExitLost:
				t.Errorf("got %v, want the exit code %d", err, cli.ExitLost)
			}
			if err := CheckNotEnded(t.Context(), cluster, "production"); err != nil {
				t.Errorf("for another lock: %v", err)
			}
		})
	}
}
