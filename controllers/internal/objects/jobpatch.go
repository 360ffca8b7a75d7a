package objects

import (
	"encoding/json"
	"maps"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// JobPatch is a JSON Patch (RFC 6902). If one of its tests fails, it changes nothing. The
// tests are used in place of a resourceVersion, because that also changes when the Job
// controller writes the Job's status.
type JobPatch []PatchOp

// PatchOp is one operation of a JSON Patch.
type PatchOp struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// Type implements client.Patch.
func (JobPatch) Type() types.PatchType { return types.JSONPatchType }

// Data implements client.Patch.
func (p JobPatch) Data(client.Object) ([]byte, error) { return json.Marshal(p) }

// Unchanged returns tests that a Job is still the one that was read, and that since then
// nobody has resumed it, suspended it or put it back into the queue. Each of these changes
// spec.suspend, or an annotation of the Job or of its pod template.
func Unchanged(job *batchv1.Job, suspended bool) JobPatch {
	return JobPatch{
		Test("/metadata/uid", job.UID),
		Test("/metadata/annotations", job.Annotations),
		Test("/spec/suspend", suspended),
		Test("/spec/template/metadata/annotations", nullIfEmpty(job.Spec.Template.Annotations)),
	}
}

// TestConditions returns a test that the conditions of a Job have not changed.
func TestConditions(job *batchv1.Job) PatchOp {
	if len(job.Status.Conditions) == 0 {
		return Test("/status/conditions", nil)
	}
	return Test("/status/conditions", job.Status.Conditions)
}

// nullIfEmpty turns the test for an empty map into a test that there is none. A Job that
// was put behind its lock while it ran has no annotations on its pod template until it is
// granted the lock.
func nullIfEmpty(m map[string]string) any {
	if len(m) == 0 {
		return nil
	}
	return m
}

// Test makes the whole patch fail if the Job has another value.
func Test(path string, value any) PatchOp { return PatchOp{"test", path, value} }

// Set sets a value, even if there is none yet.
func Set(path string, value any) PatchOp { return PatchOp{"add", path, value} }

// Remove removes a value, which must be there.
func Remove(path string) PatchOp { return PatchOp{"remove", path, nil} }

// SetAnnotation sets an annotation of a Job that already has annotations.
func SetAnnotation(key, value string) PatchOp {
	return Set("/metadata/annotations/"+pointerEscape.Replace(key), value)
}

// SetLabel sets a label of a Job that already has labels.
func SetLabel(key, value string) PatchOp {
	return Set("/metadata/labels/"+pointerEscape.Replace(key), value)
}

// SetHoldOfPods tells the pods of a Job the token and the slots of their hold, by annotations
// of the pod template. It writes the whole map, because there may be none yet. It also adds the
// gate's annotations, which an adopted Job lacks: its template was immutable while it was running.
func SetHoldOfPods(job *batchv1.Job, token, slots string) PatchOp {
	annotations := map[string]string{}
	maps.Copy(annotations, job.Spec.Template.Annotations)
	annotations[v1alpha1.TokenAnnotation], annotations[v1alpha1.LockAnnotation] = token, request.LockOf(job)
	if request.IsRunOnce(job) {
		annotations[v1alpha1.RetryInterruptedAnnotation] = "Always"
	} else if retry := job.Annotations[v1alpha1.RetryInterruptedAnnotation]; retry != "" {
		annotations[v1alpha1.RetryInterruptedAnnotation] = retry
	}
	delete(annotations, v1alpha1.SlotAnnotation)
	if slots != "" {
		annotations[v1alpha1.SlotAnnotation] = slots
	}
	return Set("/spec/template/metadata/annotations", annotations)
}

// MarkPodsGated sets the label that puts a Job's pods under the policies. The template already has
// the labels of the generated selector.
func MarkPodsGated(job *batchv1.Job) PatchOp {
	return Set("/spec/template/metadata/labels/"+pointerEscape.Replace(v1alpha1.GatedLabel), v1alpha1.GatedValue(request.LockOf(job)))
}

var pointerEscape = strings.NewReplacer("~", "~0", "/", "~1")

// SameForPatch reports whether the tests of a patch have the same result for both Jobs.
func SameForPatch(a, b *batchv1.Job) bool {
	return FactsOf(a) == FactsOf(b) && (a.Status.StartTime == nil) == (b.Status.StartTime == nil) &&
		equality.Semantic.DeepEqual(a.Status.Conditions, b.Status.Conditions) && maps.Equal(a.Annotations, b.Annotations) &&
		maps.Equal(a.Spec.Template.Annotations, b.Spec.Template.Annotations)
}
