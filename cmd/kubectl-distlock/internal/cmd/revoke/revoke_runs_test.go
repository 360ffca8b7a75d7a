package revoke

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A run that has started since it was read is not deleted.
func TestDeleteJobIf_RunHasStarted(t *testing.T) {
	job := fixture.Job("billing", "sync-1", "ledger")
	job.Spec.Suspend = new(true)
	c := &cli.Cluster{Plugin: &cli.Plugin{}, WithWatch: fake.NewClientBuilder().WithScheme(cli.Scheme).WithObjects(job).Build()}
	asRead := &batchv1.Job{}
	fixture.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(job), asRead))
	started := asRead.DeepCopy()
	started.Spec.Suspend = new(false)
	fixture.Must(t, c.Update(t.Context(), started))

	isSuspended := func(j *batchv1.Job) bool { return *j.Spec.Suspend }
	kept, err := deleteJobIf(t.Context(), c, isSuspended, asRead)
	if !kept || err != nil {
		t.Errorf("the run was not kept: %v", err)
	}
	fixture.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(job), started))
}
