package workload

import (
	"encoding/json"
	"hash/fnv"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/distlock-dev/distlock/internal/request"
)

// PodSpecDigest returns the digest of a scheduled run's pod spec, and "" for any other Job. A stripped Job has no
// containers, and keeps the digest as the resourceVersion of its pod template.
func PodSpecDigest(job *batchv1.Job) string {
	switch {
	case !request.IsScheduledRun(job):
		return ""
	case len(job.Spec.Template.Spec.Containers) == 0:
		return job.Spec.Template.ResourceVersion
	}
	return digest(&job.Spec.Template.Spec)
}

func digest(spec *corev1.PodSpec) string {
	data, _ := spec.Marshal() // it is deterministic, and fails only for a buffer that is too small
	hash := fnv.New64a()
	_, _ = hash.Write(data) // never fails
	return strconv.FormatUint(hash.Sum64(), 36)
}

// MayBeOutdated reports whether a scheduled run, which may be stripped, differs from a CronJob that has ever been edited.
func MayBeOutdated(run *batchv1.Job, cron *batchv1.CronJob) bool {
	return cron.Generation > 1 && PodSpecDigest(run) != digest(&cron.Spec.JobTemplate.Spec.Template.Spec)
}

// cronJobLag is how long after an edit the CronJob controller can still create a run from the previous version.
const cronJobLag = 2 * time.Second

// IsOutdated reports whether a CronJob's pod spec was edited after it had created a run. Both objects must be whole.
//
// A difference is not enough, because admission may change every Job. So it compares only managed fields, which
// exclude what admission has added. A changed value counts if its manager has written the CronJob since the run was
// created. A removed field and a new order always count, because they leave no time behind.
func IsOutdated(run *batchv1.Job, cron *batchv1.CronJob) bool {
	if len(cron.ManagedFields) == 0 {
		return MayBeOutdated(run, cron)
	}
	if isReordered(&run.Spec.Template.Spec, &cron.Spec.JobTemplate.Spec.Template.Spec) {
		return true
	}
	before := asJSON(&run.Spec.Template.Spec)
	now := asJSON(&cron.Spec.JobTemplate.Spec.Template.Spec)
	for _, m := range cron.ManagedFields {
		recent := m.Time != nil && m.Time.Add(cronJobLag).After(run.CreationTimestamp.Time)
		if recent && anyField(managedAt(m, "f:spec", "f:jobTemplate", "f:spec", "f:template", "f:spec"), before, now, wasSet) {
			return true
		}
	}
	for _, m := range run.ManagedFields {
		isCreator := managedAt(m, "f:metadata", "f:ownerReferences") != nil
		if isCreator && anyField(managedAt(m, "f:spec", "f:template", "f:spec"), before, now, wasRemoved) {
			return true
		}
	}
	return false
}

// isReordered reports whether the init containers, or the variables of a container, have another order. Managed fields
// treat these lists as sets.
func isReordered(before, now *corev1.PodSpec) bool {
	containerName := func(c corev1.Container) string { return c.Name }
	variableName := func(v corev1.EnvVar) string { return v.Name }
	if hasOtherOrder(before.InitContainers, now.InitContainers, containerName) {
		return true
	}
	variables := map[string][]corev1.EnvVar{}
	for _, c := range slices.Concat(before.InitContainers, before.Containers) {
		variables[c.Name] = c.Env
	}
	return slices.ContainsFunc(slices.Concat(now.InitContainers, now.Containers), func(c corev1.Container) bool {
		return hasOtherOrder(variables[c.Name], c.Env, variableName)
	})
}

// hasOtherOrder compares the order of the names that each list has exactly once. Admission may have added the others.
func hasOtherOrder[T any](before, now []T, nameOf func(T) string) bool {
	counts := map[string][2]int{}
	var names [2][]string
	for i, list := range [][]T{before, now} {
		for _, item := range list {
			name := nameOf(item)
			names[i] = append(names[i], name)
			count := counts[name]
			count[i]++
			counts[name] = count
		}
	}
	isAmbiguous := func(name string) bool { return counts[name] != [2]int{1, 1} }
	return !slices.Equal(slices.DeleteFunc(names[0], isAmbiguous), slices.DeleteFunc(names[1], isAmbiguous))
}

func wasSet(before, now any) bool {
	object, isObject := now.(map[string]any)
	mayBeFilledIn := isObject && len(object) == 0 && before != nil // such as resources: {}
	return !mayBeFilledIn && !reflect.DeepEqual(before, now)
}

func wasRemoved(before, now any) bool { return before != nil && now == nil }

func asJSON(spec *corev1.PodSpec) any {
	data, err := json.Marshal(spec)
	if err != nil {
		return nil
	}
	return decodeObject(data)
}

// decodeObject returns nil for anything but a JSON object.
func decodeObject(data []byte) (object map[string]any) {
	_ = json.Unmarshal(data, &object)
	return object
}

// managedAt returns the fields that a manager owns below a path, in the format of metav1.FieldsV1.
func managedAt(m metav1.ManagedFieldsEntry, path ...string) map[string]any {
	if m.FieldsV1 == nil {
		return nil
	}
	fields, _, _ := unstructured.NestedMap(decodeObject(m.FieldsV1.GetRawBytes()), path...)
	return fields
}

// anyField reports whether a predicate holds for the two values of any managed leaf. An absent value is nil.
func anyField(managed map[string]any, before, now any, matches func(before, now any) bool) bool {
	for step, below := range managed {
		a, b := child(before, step), child(now, step)
		fields, _ := below.(map[string]any)
		leafMatches := len(fields) == 0 && matches(a, b)
		if leafMatches || anyField(fields, a, b, matches) {
			return true
		}
	}
	return false
}

// child returns the field that the step f:NAME selects, or the list item that k:KEYS selects, or nil.
func child(value any, step string) any {
	kind, selector, _ := strings.Cut(step, ":")
	if object, ok := value.(map[string]any); ok && kind == "f" {
		return object[selector]
	}
	items, _ := value.([]any)
	keys := decodeObject([]byte(selector))
	i := slices.IndexFunc(items, func(item any) bool { return hasKeys(item, keys) })
	if kind != "k" || i < 0 {
		return nil
	}
	return items[i]
}

func hasKeys(item any, keys map[string]any) bool {
	object, _ := item.(map[string]any)
	for name, value := range keys {
		if !reflect.DeepEqual(object[name], value) {
			return false
		}
	}
	return true
}
