package objects_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/randfill"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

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
		v1alpha1.MaxHoldAnnotation)
	return []any{
		func(m *metav1.ObjectMeta, c randfill.Continue) {
			c.FillNoCustom(m)
			m.Annotations, m.Labels = map[string]string{}, map[string]string{v1alpha1.GatedLabel: oneOf(c, "", "true")}
			for _, key := range annotations {
				if c.Bool() {
					m.Annotations[key] = oneOf(c, "1", "x", "x=1", "10m", v1alpha1.SkipIfHeld, string(v1alpha1.Shared), "2026-01-01T00:00:00.000000Z")
				}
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
