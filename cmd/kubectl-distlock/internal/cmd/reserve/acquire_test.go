package reserve

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// In a pod, the claim's name includes the pod's UID.
func TestAcquire_ClaimNameHasPodUID(t *testing.T) {
	uid := string(uuid.NewUUID())
	t.Setenv(claimant.PodEnv, uid)
	name := (&acquireOptions{}).newClaim(&cli.Cluster{}, strings.Repeat("l", 253)).Name
	if !strings.HasSuffix(name, "-"+uid) || len(validation.IsDNS1123Subdomain(name)) > 0 {
		t.Errorf("a claim named %q", name)
	}
}

// If a lock shrinks below a waiting claim's permits, the error gives the remedies for a capacity and for slots.
func TestClaimError_TooManyPermits(t *testing.T) {
	condition := &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonTooManyPermits}
	err := claimError(t.Context(), &cli.Cluster{}, &v1alpha1.LockClaim{}, condition)
	if cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), "raise spec.capacity or add to spec.slots") {
		t.Errorf("got %v with code %d", err, cli.ExitCode(err))
	}
}
