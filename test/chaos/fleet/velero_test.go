package fleet_test

// This file stands in for Velero. It treats namespaces and Jobs as pkg/restore/restore.go of Velero 1.18 does.

import (
	"flag"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

// savedNamespace is one namespace in a backup.
type savedNamespace struct {
	namespace corev1.Namespace
	jobs      batchv1.JobList
}

func backUp(t *testing.T, c *fleet.Cluster, namespaces ...string) []savedNamespace {
	t.Helper()
	backup := make([]savedNamespace, len(namespaces))
	for i, name := range namespaces {
		fixture.Must(t, c.Client.Get(t.Context(), client.ObjectKey{Name: name}, &backup[i].namespace))
		fixture.Must(t, c.Client.List(t.Context(), &backup[i].jobs, client.InNamespace(name)))
	}
	return backup
}

// restoreFilter has the flags of velero restore create that select objects. An empty list includes everything.
type restoreFilter struct {
	namespaces, resources, excludedResources []string
	selector                                 labels.Selector
}

// parseRestore reads the arguments of velero, and fails for any that the stand-in does not know.
func parseRestore(t *testing.T, args []string) restoreFilter {
	t.Helper()
	f := restoreFilter{selector: labels.Everything()}
	flags := flag.NewFlagSet("velero", flag.ContinueOnError)
	flags.String("from-backup", "", "")
	flags.Bool("wait", false, "")
	for name, list := range map[string]*[]string{"include-namespaces": &f.namespaces, "include-resources": &f.resources, "exclude-resources": &f.excludedResources} {
		flags.Func(name, "", func(value string) error {
			*list = strings.Split(value, ",")
			return nil
		})
	}
	flags.Func("selector", "", func(value string) (err error) {
		f.selector, err = labels.Parse(value)
		return err
	})
	if len(args) < 2 || !slices.Equal(args[:2], []string{"restore", "create"}) {
		t.Fatalf("unknown command: velero %q", args)
	}
	fixture.Must(t, flags.Parse(args[2:]))
	return f
}

// selects reports whether an object is restored. A list of namespaces excludes every cluster-scoped object, even those
// namespaces themselves.
func (f restoreFilter) selects(resource string, o client.Object) bool {
	inNamespace := f.namespaces == nil || slices.Contains(f.namespaces, o.GetNamespace())
	isIncluded := f.resources == nil || slices.Contains(f.resources, resource)
	isExcluded := slices.Contains(f.excludedResources, resource)
	return inNamespace && isIncluded && !isExcluded && f.selector.Matches(labels.Set(o.GetLabels()))
}

// restore carries out a Velero command of the backup page. It creates the selected Jobs that have no completionTime,
// without their status. It creates a namespace that is selected or has such a Job, but never updates an existing one.
func (s site) restore(c *fleet.Cluster, backup []savedNamespace, command string) {
	s.Helper()
	args := s.sh(c, `velero() { echo "$@"; }; `+command)
	filter := parseRestore(s.T, strings.Fields(args))
	for _, saved := range backup {
		jobs := slices.DeleteFunc(slices.Clone(saved.jobs.Items), func(j batchv1.Job) bool {
			return j.Status.CompletionTime != nil || !filter.selects("jobs", &j)
		})
		if len(jobs) > 0 || filter.selects("namespaces", &saved.namespace) {
			namespace := &corev1.Namespace{ObjectMeta: restoredMeta(&saved.namespace)}
			fixture.Must(s, client.IgnoreAlreadyExists(c.Client.Create(s.Context(), namespace)))
		}
		for _, j := range jobs {
			restored := &batchv1.Job{ObjectMeta: restoredMeta(&j), Spec: *j.Spec.DeepCopy()}
			restored.Spec.Selector = nil
			delete(restored.Spec.Template.Labels, "controller-uid")
			delete(restored.Spec.Template.Labels, batchv1.ControllerUidLabel)
			fixture.In(s.T, c.Client, j.Namespace).CreateJob(restored)
		}
	}
}

func restoredMeta(o client.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: o.GetName(), Labels: o.GetLabels(), Annotations: o.GetAnnotations()}
}
