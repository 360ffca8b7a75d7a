package containers

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// This is the Job from examples/sidecar. Its main container starts once the sidecar's probe has succeeded. It then
// runs the same probe, because the image has no Python.
func TestAgent_SidecarJobCompletes(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	manifest, err := os.ReadFile(filepath.Join(root, "examples", "sidecar", "job.yaml"))
	fixture.Must(s, err)
	jobManifest, _, _ := bytes.Cut(manifest, []byte("---\n"))
	j := &batchv1.Job{}
	fixture.Must(s, yaml.UnmarshalStrict(jobManifest, j))
	sidecars := j.Spec.Template.Spec.InitContainers
	sidecars[0].Image = s.controller().Spec.Template.Spec.Containers[0].Image
	work := s.pod("kubectl-distlock", "agent", "--check")
	work.ServiceAccountName, work.InitContainers = "holder", sidecars
	work.AutomountServiceAccountToken = j.Spec.Template.Spec.AutomountServiceAccountToken
	work.Volumes = append(work.Volumes, j.Spec.Template.Spec.Volumes...)
	probe := &work.Containers[0]
	probe.VolumeMounts = append(probe.VolumeMounts, sidecars[0].VolumeMounts...) // unlike an application, the plugin needs a token
	j.Namespace, j.Spec.Template.Spec = s.ns, work
	fixture.Must(s, c.Create(t.Context(), j))
	j = fixture.Await(s, c, j, "complete", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	if j.Status.Failed > 0 {
		t.Errorf("%d pods failed", j.Status.Failed)
	}
}
