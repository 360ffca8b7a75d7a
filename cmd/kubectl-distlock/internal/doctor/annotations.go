package doctor

import (
	"context"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkAnnotations finds workloads whose author asked for a lock in a way that has no effect.
func (d *doctor) checkAnnotations(ctx context.Context, c *Check) {
	pods := &metav1.PartialObjectMetadataList{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PodList"}}
	kinds := map[string]client.ObjectList{
		"CronJob": &batchv1.CronJobList{}, "Job": &batchv1.JobList{}, "Pod": pods,
		"Deployment": &appsv1.DeploymentList{}, "StatefulSet": &appsv1.StatefulSetList{}, "DaemonSet": &appsv1.DaemonSetList{},
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		_, err := inspect.List[client.Object](ctx, d, kinds[kind], func(o metav1.Object) bool {
			checkWorkload(c, kind, o)
			return false
		}, d.scope)
		c.read(kind+"s", err)
	}
	d.checkFlux(ctx, c)
}

func checkWorkload(c *Check, kind string, o metav1.Object) {
	name, keys, lockable := kind+" "+o.GetNamespace()+"/"+o.GetName(), sets.New[string](), kind == "Job" || kind == "CronJob"
	for _, m := range metadataOf(o) {
		keys = keys.Union(sets.KeySet(m.Annotations)).Union(sets.KeySet(m.Labels))
	}
	for _, key := range sets.List(keys) {
		if correct, misspelled := grammar.MisspelledAnnotation(key); misspelled {
			c.problemf("AnnotationMisspelled", remedy.SpellAnnotation.Text(correct), "%s has %s, which DistLock ignores", name, key)
		}
	}
	checkStoredMistakes(c, name, o)
	switch {
	case !keys.Has(v1alpha1.LockAnnotation):
	case !lockable:
		c.problemf("AnnotationMisplaced", remedy.UseJob.Text(), "%s has %s, which has no effect on a %s", name, v1alpha1.LockAnnotation, kind)
	case !inspect.NamesLock(o):
		c.problemf("AnnotationMisplaced", remedy.MoveAnnotation.Text(), "%s has %s only as a label or on its pod template", name, v1alpha1.LockAnnotation)
	}
}

// metadataOf returns the metadata of a workload and its templates. It leaves out finished Jobs, and pods
// whose workload is checked instead.
func metadataOf(o metav1.Object) []metav1.ObjectMeta {
	switch o := o.(type) {
	case *batchv1.CronJob:
		return []metav1.ObjectMeta{o.ObjectMeta, o.Spec.JobTemplate.ObjectMeta, o.Spec.JobTemplate.Spec.Template.ObjectMeta}
	case *batchv1.Job:
		if workload.IsActive(o) {
			return []metav1.ObjectMeta{o.ObjectMeta, o.Spec.Template.ObjectMeta}
		}
	case *appsv1.Deployment:
		return []metav1.ObjectMeta{o.ObjectMeta, o.Spec.Template.ObjectMeta}
	case *appsv1.StatefulSet:
		return []metav1.ObjectMeta{o.ObjectMeta, o.Spec.Template.ObjectMeta}
	case *appsv1.DaemonSet:
		return []metav1.ObjectMeta{o.ObjectMeta, o.Spec.Template.ObjectMeta}
	case *metav1.PartialObjectMetadata:
		owner := ptr.Deref(metav1.GetControllerOfNoCopy(o), metav1.OwnerReference{})
		if o.Labels[v1alpha1.GatedLabel] == "" && !slices.Contains([]string{"Job", "ReplicaSet", "StatefulSet", "DaemonSet"}, owner.Kind) {
			return []metav1.ObjectMeta{o.ObjectMeta}
		}
	}
	return nil
}
