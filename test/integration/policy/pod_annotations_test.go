package policy

import (
	"maps"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// lockedPods is an edit that requests the lock "nightly" as a chart's podAnnotations do.
var lockedPods = annotatePods(v1alpha1.LockAnnotation, "nightly")

// A Job can request its lock in the pod template, and keeps that request when its manifest is written back.
func TestGateJobs_RequestInPodTemplate(t *testing.T) {
	job := newJob(newNamespace(t), lockedPods, annotatePods(v1alpha1.ModeAnnotation, "shared"))
	fixture.Must(t, author.Create(t.Context(), job))
	want := map[string]string{v1alpha1.LockAnnotation: "nightly", v1alpha1.ModeAnnotation: "shared"}
	if gateMissing(job) != nil || !maps.Equal(job.Annotations, want) {
		t.Fatalf("the Job lacks %v and has %v", gateMissing(job), job.Annotations)
	}
	job.ResourceVersion, job.Annotations = "", nil
	fixture.Must(t, author.Update(t.Context(), job))
	if !maps.Equal(job.Annotations, want) {
		t.Errorf("after an update, the Job has %v", job.Annotations)
	}
}

// A request in the pod template is validated where it was written, and can't name run-once work.
func TestCheckRequest_RequestInPodTemplate(t *testing.T) {
	const missing = "metadata.annotations[distlock.dev/lock]: missing"
	once := annotatePods(v1alpha1.OnceAnnotation, "v1")
	for _, c := range []struct {
		object client.Object
		want   string
	}{
		{newJob("default", lockedPods, annotatePods(v1alpha1.ModeAnnotation, "alone")), "spec.template." + rejectionOf("mode", "alone", "must be")},
		{newJob("default", lockedPods, annotatePods("distlock.dev/lease", "1")), "spec.template.metadata.annotations[distlock.dev/lease]: unknown"},
		{newJob("default", lockedPods, once), "would count as the same work"},
		{newJob("default", lockedPods, annotate(v1alpha1.OnceAnnotation, "v1")), ""},
		{newJob("default", lockedPods, labelPods(v1alpha1.GatedLabel, "true")), missing + ", but the object or its pod template has other DistLock annotations or labels"},
		{newCronJob("default", lockedPods), missing + `; "nightly" is only in the pod template`},
		{newCronJob("default", annotatePods(v1alpha1.LockAnnotation, strings.Repeat("é", 10_000))), `é…" is only in the pod template`},
	} {
		expect(t, author.Create(t.Context(), c.object, client.DryRunAll), c.want)
	}
}
