package doctor

import (
	"context"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// readScope reads the installation's namespace selector. Without permission, every namespace counts as in scope.
func (d *doctor) readScope(ctx context.Context) {
	binding := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{}
	_ = d.Get(ctx, client.ObjectKey{Name: policy.ScopeBinding}, binding) // checkPolicies reports a failure
	d.selector = policy.ScopeOf(binding)
	d.excluded = map[string]bool{}
}

// isExcluded reports whether a namespace is known to be outside the scope.
func (d *doctor) isExcluded(ctx context.Context, c *Check, name string) bool {
	selector, err := metav1.LabelSelectorAsSelector(d.selector)
	if excluded, known := d.excluded[name]; known || err != nil || selector.Empty() {
		return excluded
	}
	namespace := &corev1.Namespace{}
	err = d.Get(ctx, client.ObjectKey{Name: name}, namespace)
	d.excluded[name] = !apierrors.IsNotFound(err) && c.read("namespace "+name, err) && !selector.Matches(labels.Set(namespace.Labels))
	return d.excluded[name]
}

// checkScope reports the requests for a lock from namespaces outside the scope. It returns whether the lock
// itself is outside, in which case nothing else about it is worth reporting.
func (d *doctor) checkScope(ctx context.Context, c *Check, u *diagnosis.Usage) (excluded bool) {
	excluded = d.isExcluded(ctx, c, u.Key.Namespace)
	var names []string
	outside := sets.New[string]()
	add := func(kind string, o metav1.Object, state string) {
		if excluded || d.isExcluded(ctx, c, o.GetNamespace()) {
			names = append(names, u.ObjectName(kind, o)+state)
			if !excluded {
				outside.Insert(o.GetNamespace())
			}
		}
	}
	for _, j := range u.Unguarded {
		if workload.IsActive(j) {
			add("Job", j, " (without the lock)")
		}
	}
	for _, j := range u.Jobs {
		if workload.IsActive(j) {
			add("Job", j, "")
		}
	}
	for _, cron := range u.CronJobs {
		add("CronJob", cron, "")
	}
	for _, claim := range u.Claims {
		add("LockClaim", claim, "")
	}
	advice := remedy.AddToScope.Text(metav1.FormatLabelSelector(d.selector))
	if excluded {
		outside.Insert(u.Key.Namespace)
	}
	if len(names) > 0 {
		c.problemf("OutOfScope", advice, "DistLock %s is not served for %s, because namespace %s is outside the scope of DistLock",
			u.Key, diagnosis.Summarize(names), diagnosis.Summarize(sets.List(outside)))
	} else if excluded && u.Lock != nil {
		c.warnf("OutOfScope", advice, "DistLock %s is in a namespace outside the scope of DistLock", u.Key)
	}
	return excluded
}
