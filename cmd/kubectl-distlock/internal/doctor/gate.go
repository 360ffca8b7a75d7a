package doctor

import (
	"context"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

func (d *doctor) checkGate(ctx context.Context, c *Check) {
	d.checkPolicies(ctx, c)
	d.checkWebhookSelectors(ctx, c)
	namespaces := slices.DeleteFunc(d.namespacesInUse(), func(name string) bool { return d.isExcluded(ctx, c, name) })
	if len(namespaces) == 0 {
		c.skipf("namespace %s is outside the scope of DistLock, so the gate is not tested there; select another with -n", d.Namespace)
	}
	if len(namespaces) > maxProbed {
		c.skipf("the gate is tested in only %d namespaces; use -n for %s", maxProbed, diagnosis.Summarize(namespaces[maxProbed:]))
	}
	for _, namespace := range namespaces[:min(len(namespaces), maxProbed)] {
		d.probeGate(ctx, c, namespace)
		if last := len(c.Problems) - 1; last >= 0 && c.Problems[last].Reason == "GateMissing" {
			return // it is missing everywhere
		}
	}
}

// maxProbed is the greatest number of namespaces in which the gate is tested.
const maxProbed = 200

// namespacesInUse returns the selected namespace and, with AllNamespaces, those that have locks or request them. A
// webhook's selector or another policy can break the gate in only some.
func (d *doctor) namespacesInUse() []string {
	others := sets.New[string]()
	if s, _, err := d.snapshot(); d.AllNamespaces && err == nil { // checkLocks reports an error
		others = namespacesOf(s.Locks).Union(namespacesOf(s.Jobs)).Union(namespacesOf(s.CronJobs))
	}
	return append([]string{d.Namespace}, sets.List(others.Delete(d.Namespace))...)
}

func namespacesOf[T metav1.Object](objects []T) sets.Set[string] {
	all := sets.New[string]()
	for _, o := range objects {
		all.Insert(o.GetNamespace())
	}
	return all
}

// probeGate creates an annotated Job in a dry run.
func (d *doctor) probeGate(ctx context.Context, c *Check, namespace string) {
	job := probeJob(namespace)
	job.Annotations = map[string]string{v1alpha1.LockAnnotation: "doctor"}
	switch err := d.Create(ctx, job, client.DryRunAll); {
	case err == nil && (workload.IsUnguarded(job) || !workload.IsWaiting(job)):
		c.problemf("GateOpen", remedy.Reinstall.Text(), "A dry run admitted an annotated Job unsuspended in namespace %s, so new Jobs run without their lock", namespace)
	case err == nil:
	case apierrors.IsNotFound(err):
		c.problemf("NamespaceNotFound", remedy.SelectNamespace.Text(), "Namespace %q does not exist", namespace)
	case d.Create(ctx, probeJob(namespace), client.DryRunAll) != nil:
		c.skipf("a dry run of a Job is rejected in namespace %s even without a lock: %v", namespace, err)
	case d.gateIsMissing(ctx):
		c.problemf("GateMissing", remedy.Reinstall.Text(), "Annotated Jobs are rejected, because neither MutatingWebhookConfiguration %s nor MutatingAdmissionPolicy %s with its binding is installed", policy.WebhookName, gatePolicy)
	case strings.Contains(err.Error(), checkPolicy): // the API server names the policy, which has found the Job ungated
		c.problemf("GateRejects", remedy.AskForScope.Text(),
			"A dry run of an annotated Job was rejected in namespace %s: %v", namespace, err)
	default:
		c.problemf("GateRejects", remedy.RestoreGate.Text(), "A dry run of an annotated Job was rejected in namespace %s: %v", namespace, err)
	}
}

const (
	gatePolicy  = "distlock-gate-jobs"
	checkPolicy = "distlock-check-request"
)

// gateIsMissing reports whether both variants of the gate are known to be absent.
func (d *doctor) gateIsMissing(ctx context.Context) bool {
	missing := func(name string, o client.Object) bool {
		err := d.Get(ctx, client.ObjectKey{Name: name}, o)
		return apierrors.IsNotFound(err) || meta.IsNoMatchError(err)
	}
	return missing(policy.WebhookName, &admissionregistrationv1.MutatingWebhookConfiguration{}) &&
		(missing(gatePolicy, &admissionregistrationv1.MutatingAdmissionPolicy{}) || missing(gatePolicy, &admissionregistrationv1.MutatingAdmissionPolicyBinding{}))
}

func probeJob(namespace string) *batchv1.Job {
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, GenerateName: "distlock-doctor-"}}
	job.Spec.Template.Spec = corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "probe", Image: "registry.k8s.io/pause:3.10"}}}
	return job
}
