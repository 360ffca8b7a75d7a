package objects_test

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/randfill"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Every field that no schema bounds is filled with large values. A lock's spec and status are bounded by its schema.
func TestStrip_SizeLimit(t *testing.T) {
	huge := strings.Repeat("x", 2*objects.MaxCachedObject)
	keys := append(slices.Clone(v1alpha1.RequestAnnotations), v1alpha1.TokenAnnotation, v1alpha1.QueuedAtAnnotation, v1alpha1.QueueOrderAnnotation,
		v1alpha1.SequenceAnnotation, v1alpha1.RevokedTokenAnnotation, v1alpha1.RejectedAnnotation, v1alpha1.RetryInterruptedAnnotation,
		v1alpha1.BypassesKueueAnnotation, v1alpha1.RenewedAnnotation, v1alpha1.PauseAnnotation, v1alpha1.ForAnnotation, v1alpha1.AlertAfterAnnotation,
		batchv1.CronJobScheduledTimestampAnnotation, "example.com/note")
	for _, conditions := range []int{6, 8} {
		fill := randfill.NewWithSeed(1).NilChance(0).NumElements(conditions, conditions).MaxDepth(6).Funcs(
			func(s *string, _ randfill.Continue) { *s = huge },
			func(*metav1.TypeMeta, randfill.Continue) {},
			func(*v1alpha1.LockClaimSpec, randfill.Continue) {},
			func(*v1alpha1.DistLockSpec, randfill.Continue) {},
			func(*v1alpha1.DistLockStatus, randfill.Continue) {},
			func(m *metav1.ObjectMeta, c randfill.Continue) {
				c.FillNoCustom(m)
				m.Name, m.Namespace, m.ResourceVersion = huge[:253], huge[:63], "1"
				m.Labels[v1alpha1.GatedLabel], m.Annotations = huge[:63], map[string]string{}
				for _, key := range keys {
					m.Annotations[key] = huge
				}
			},
			func(c *metav1.Condition, _ randfill.Continue) { c.Type, c.Reason, c.Message = huge[:316], huge, huge })
		for _, o := range []client.Object{&batchv1.Job{}, &corev1.Pod{}, &v1alpha1.LockClaim{}, &v1alpha1.DistLock{}} {
			fill.Fill(o)
			objects.Strip(o)
			text, err := json.Marshal(o)
			if err != nil || len(text) > objects.MaxCachedObject {
				t.Errorf("%T has %d bytes in the cache, error %v", o, len(text), err)
			}
			again := o.DeepCopyObject()
			objects.Strip(again)
			if !reflect.DeepEqual(again, o) {
				t.Errorf("%T changes if it is stripped twice", o)
			}
		}
	}
}

func TestIsTruncated_Job(t *testing.T) {
	for key, want := range map[string]bool{"example.com/note": false, v1alpha1.SupersedeRunningAnnotation: true} {
		job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{key: strings.Repeat(" ", 1000) + "true"}}}
		objects.Strip(job)
		if objects.IsTruncated(job) != want {
			t.Errorf("with a long %s, truncated is %t", key, !want)
		}
	}
}

func TestTrim_Job(t *testing.T) {
	padded := strings.Repeat(" ", 1000) + "true"
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"example.com/note": padded, v1alpha1.SupersedeRunningAnnotation: padded}}}
	job.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main"}}
	objects.Trim(job)
	if want := map[string]string{v1alpha1.SupersedeRunningAnnotation: padded}; !maps.Equal(job.Annotations, want) || objects.IsTruncated(job) || job.Spec.Template.Spec.Containers != nil {
		t.Errorf("trimmed to %+v", job)
	}
}

// The largest spec and status that the schema accepts fit into MaxCachedLock, beside the metadata.
func TestStrip_LockSchemaLimit(t *testing.T) {
	data, err := os.ReadFile("../../../config/crd/bases/distlock.dev_distlocks.yaml")
	var crd apiextensionsv1.CustomResourceDefinition
	fixture.Must(t, errors.Join(err, yaml.Unmarshal(data, &crd)))
	root := crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties
	if size := maxJSONSize(t, "spec", root["spec"]) + maxJSONSize(t, "status", root["status"]) + objects.MaxCachedObject; size > objects.MaxCachedLock {
		t.Errorf("a lock can have %d KiB", size>>10)
	}
}

func maxJSONSize(t *testing.T, path string, schema apiextensionsv1.JSONSchemaProps) (size int64) {
	t.Helper()
	switch {
	case schema.Type == "object" && schema.AdditionalProperties == nil:
		for name, property := range schema.Properties {
			size += int64(len(name)+4) + maxJSONSize(t, path+"."+name, property)
		}
		return size + 2
	case schema.Type == "array" && schema.MaxItems != nil:
		return 2 + *schema.MaxItems*(1+maxJSONSize(t, path, *schema.Items.Schema))
	case schema.MaxLength != nil:
		return 2 + *schema.MaxLength
	case schema.Type == "integer", schema.Type == "boolean", schema.Format == "date-time", schema.Enum != nil:
		return 32
	}
	t.Errorf("%s has no maximum size", path)
	return 0
}

// Valid annotations never cause a truncation, because a truncated claim costs a live read in every reconcile.
func TestStrip_LongestAttributionIsKept(t *testing.T) {
	wide := func(n int) string { return strings.Repeat("😀", n) }
	claim := &v1alpha1.LockClaim{}
	lockclaim.Annotate(claim, v1alpha1.Attribution{User: wide(v1alpha1.MaxUser), DeclaredUser: wide(v1alpha1.MaxDeclaredUser), Reason: wide(v1alpha1.MaxReason), Link: wide(v1alpha1.MaxLink)})
	objects.Strip(claim)
	if objects.IsTruncated(claim) {
		t.Error("it is truncated")
	}
}
