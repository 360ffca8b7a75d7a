package report

import (
	"errors"
	"slices"
	"testing"

	"github.com/go-logr/logr/funcr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each decision is logged with its lock, owner and token.
func TestDecisionLog_LockOwnerAndToken(t *testing.T) {
	var lines []string
	ctx := log.IntoContext(t.Context(), funcr.New(func(_, args string) { lines = append(lines, args) }, funcr.Options{}))
	lock := types.NamespacedName{Namespace: "reports", Name: "nightly"}
	hold := func(owner string, token int64) v1alpha1.Hold { return v1alpha1.Hold{Owner: owner, FencingToken: token} }
	intruder := hold("job/late", 9)
	intruder.RevokeTime = new(metav1.NowMicro())
	LogDecisions(ctx, lock, protocol.Effects{
		Released: []v1alpha1.Hold{hold("job/a", 1)},
		Expired:  []v1alpha1.Hold{hold("b", 2)},
		Revoked:  []v1alpha1.Hold{hold("job/c", 3)},
		Granted:  []v1alpha1.Hold{intruder, hold("job/d", 9)},
	})
	LogRejected(ctx, lock, "job/e", errors.New("no such mode"))
	line := func(what, rest string) string {
		return `"level"=0 "msg"="` + what + `" "lock"="reports/nightly" "owner"=` + rest
	}
	want := []string{
		line("released", `"job/a" "token"=1`),
		line("expired", `"b" "token"=2`),
		line("revoked", `"job/c" "token"=3`),
		line("blocked until a Job that ran without the lock has stopped", `"job/late" "token"=9`),
		line("granted", `"job/d" "token"=9`),
		line("refused", `"job/e" "why"="no such mode"`),
	}
	if !slices.Equal(lines, want) {
		t.Errorf("got\n%q, want\n%q", lines, want)
	}
}
