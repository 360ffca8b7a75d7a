package show

import (
	"bytes"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The description reports that no controller is serving the lock.
func TestDescribe_NoController(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	c := &cli.Cluster{Plugin: cli.New(genericiooptions.IOStreams{Out: &out}, ""), WithWatch: &storedCluster{}}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}}
	waits := fixture.Job("billing", "nightly-1", "ledger")
	waits.Spec.Suspend = new(true)
	for age, want := range map[time.Duration]bool{time.Hour: true, time.Second: false} {
		waits.CreationTimestamp = metav1.NewTime(time.Now().Add(-age))
		out.Reset()
		fixture.Must(t, (&describeOptions{}).describe(t.Context(), c, &diagnosis.Usage{Key: client.ObjectKeyFromObject(l), Lock: l, Jobs: []*batchv1.Job{waits}}))
		if strings.Contains(unwrap(out.String()), "not serving DistLock billing/ledger: Job/nightly-1 has not been queued") != want {
			t.Errorf("with a Job that is waiting for %s, the output is\n%s", age, &out)
		}
	}
}
