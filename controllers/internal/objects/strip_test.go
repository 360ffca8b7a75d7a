package objects_test

import (
	"encoding/json"
	"errors"
	"fmt"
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
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/randfill"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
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

// The caches keep only part of each object. These tests check that the controller derives the same facts from that
// part as from the whole object, for random objects.

// A trimmed, cached object yields the same facts as the full object.
func TestCache_TrimmedObjectIsEquivalent(t *testing.T) {
	expectSameFacts(t, func(j *batchv1.Job) map[string]any {
		f := workload.StateOf(j)
		says := map[string]any{
			"asker":   objects.EntryOfJob(j),
			"joined":  metrics.WaitsSince(j),
			"lock":    objects.LocksOf(j),
			"made by": metav1.GetControllerOfNoCopy(j),
			"owner":   objects.JobOwner(j),
			"patch":   append(append(objects.TestUnchanged(j, true), objects.SetPodHold(j, "1", "red")...), objects.MarkPodsGated(j)),
			"ref":     protocol.JobRef(j.Name, j.UID),
			"mode":    ptr.Deref(j.Spec.CompletionMode, ""),
			"stuck":   workload.AwaitsFinalizerRemoval(j),
			"gated":   j.Labels[v1alpha1.GatedLabel],
		}
		r := objects.Job{Job: j}.Request(v1alpha1.DistLockSpec{})
		err := r.Invalid
		r.Invalid = nil // compared separately
		says["request"], says["bad"] = r, fmt.Sprint(err)
		for fact := range reflect.TypeFor[protocol.JobState]().Fields() {
			says[fact.Name] = fmt.Sprint(reflect.ValueOf(f).FieldByIndex(fact.Index))
		}
		for _, fact := range []string{"Counting", "Completing", "StopsWithin"} { // derived only from live reads
			delete(says, fact)
		}
		return says
	})
	expectSameFacts(t, func(c *batchv1.CronJob) map[string]any {
		return map[string]any{"lock": workload.LocksNamedBy(c), "work": workload.ScheduledWorkName(c), "shared": workload.SharesWork(c)}
	})
	expectSameFacts(t, func(p *corev1.Pod) map[string]any {
		return map[string]any{"ended": workload.IsTerminal(p), "lock": request.LockOf(p)}
	})
	expectSameFacts(t, func(c *v1alpha1.LockClaim) map[string]any {
		return map[string]any{
			"asker":   objects.EntryOfClaim(c),
			"granted": lockclaim.IsGranted(c) && c.Status.FencingToken == 1,
			"joined":  metrics.WaitsSince(c),
			"lock":    objects.LocksOfClaim(c),
			"lost":    protocol.ClaimHoldIsGone(c, &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{FencingToken: 1}}),
			"pod":     lockclaim.OwnerPod(c),
			"reason":  lockclaim.Reason(c),
			"request": objects.Claim{LockClaim: c}.Request(v1alpha1.DistLockSpec{}),
			"waits":   lockclaim.IsWaiting(c),
		}
	})
}

// expectSameFacts checks that each fact is the same for a whole object and for its cached part. Each fact must also vary
// between the random objects, or the check would be vacuous.
func expectSameFacts[T any, O interface {
	*T
	client.Object
}](t *testing.T, read func(O) map[string]any) {
	t.Helper()
	fill := randfill.NewWithSeed(1).NilChance(0.3).NumElements(0, 2).Funcs(fuzzFuncs()...)
	first, differs := map[string]any{}, map[string]bool{}
	for range 3000 {
		whole := O(new(T))
		fill.Fill(whole)
		kept := whole.DeepCopyObject().(O)
		objects.Strip(kept)
		want, got := read(whole), read(kept)
		for what := range want {
			if !reflect.DeepEqual(want[what], got[what]) {
				t.Fatalf("%T: %s is %+v, and %+v in the cache", whole, what, want[what], got[what])
			}
			if _, seen := first[what]; !seen {
				first[what] = want[what]
			}
			differs[what] = differs[what] || !reflect.DeepEqual(want[what], first[what])
		}
	}
	for what := range first {
		if !differs[what] {
			t.Errorf("%T: %s was always %+v", O(nil), what, first[what])
		}
	}
}

// fuzzFuncs returns fuzz functions that pick from a few meaningful values, so that every derived fact varies.
func fuzzFuncs() []any {
	annotations := append(slices.Clone(v1alpha1.RequestAnnotations), v1alpha1.TokenAnnotation, v1alpha1.QueuedAtAnnotation, v1alpha1.RevokedTokenAnnotation,
		v1alpha1.MaxHoldAnnotation, v1alpha1.IfDoneAnnotation)
	return []any{
		func(m *metav1.ObjectMeta, c randfill.Continue) {
			c.FillNoCustom(m)
			m.Annotations, m.Labels = map[string]string{}, map[string]string{v1alpha1.GatedLabel: oneOf(c, "", "true")}
			for _, key := range annotations {
				if c.Bool() {
					m.Annotations[key] = oneOf(c, "1", "x", "x=1", "10m", v1alpha1.SkipIfHeld, string(v1alpha1.Shared), "2026-01-01T00:00:00.000000Z")
				}
			}
			if c.Intn(4) == 0 {
				m.Annotations[v1alpha1.RejectedAnnotation] = oneOf(c, "", v1alpha1.HeldBackByManifest)
			}
		},
		func(t **metav1.Time, c randfill.Continue) {
			if *t = nil; c.Bool() {
				*t = new(metav1.Unix(int64(c.Intn(3)), 0))
			}
		},
		func(s *types.UID, c randfill.Continue) { *s = oneOf[types.UID](c, "uid", "other") },
		func(n *int32, c randfill.Continue) { *n = oneOf[int32](c, 0, 1, 2) },
		func(n *int64, c randfill.Continue) { *n = oneOf[int64](c, 0, 1, 2) },
		func(s *metav1.OwnerReference, c randfill.Continue) {
			c.FillNoCustom(s)
			if c.Bool() {
				s.APIVersion, s.Kind = "v1", "Pod"
			}
		},
		func(s *batchv1.JobConditionType, c randfill.Continue) {
			*s = oneOf(c, batchv1.JobComplete, batchv1.JobFailed, batchv1.JobSuspended, batchv1.JobFailureTarget)
		},
		func(s *corev1.ConditionStatus, c randfill.Continue) {
			*s = oneOf(c, corev1.ConditionTrue, corev1.ConditionFalse)
		},
		func(s *metav1.Condition, c randfill.Continue) {
			c.FillNoCustom(s)
			s.Type, s.Status = v1alpha1.GrantedCondition, oneOf(c, metav1.ConditionTrue, metav1.ConditionFalse)
		},
		func(s *batchv1.CompletionMode, c randfill.Continue) {
			*s = oneOf(c, batchv1.NonIndexedCompletion, batchv1.IndexedCompletion)
		},
		func(s *corev1.PodPhase, c randfill.Continue) {
			*s = oneOf(c, corev1.PodRunning, corev1.PodSucceeded, corev1.PodFailed)
		},
	}
}

func oneOf[T any](c randfill.Continue, values ...T) T { return values[c.Intn(len(values))] }
