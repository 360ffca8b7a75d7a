package pause

import (
	"errors"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// The advice to cancel a pause that is not in effect names only that pause, so that an earlier one stays.
func TestRemedy_CancelPause(t *testing.T) {
	c := &cli.Cluster{Plugin: cli.New(genericiooptions.IOStreams{}, "")}
	c.SelectNamespace("billing")
	second := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "second"}}
	advice := withCancelAdvice(c, second, errors.New("not paused yet")).Error()
	if !strings.Contains(advice, "kubectl delete") || !strings.Contains(advice, "second") || strings.Contains(advice, "resume") {
		t.Errorf("the advice is %q", advice)
	}
}
