package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// realJob applies a script to a Job in a real cluster, in place of its user and kubelet.
type realJob struct {
	client.Client
	job  *batchv1.Job
	pods []*corev1.Pod
}

const blockedLabel = "example.com/blocked"

// blockingPolicy rejects updates of the pods that have blockedLabel.
func blockingPolicy() []client.Object {
	name := metav1.ObjectMeta{Name: "block-pod-updates"}
	pods := admissionregistrationv1.RuleWithOperations{
		Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
		Rule:       admissionregistrationv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
	}
	return []client.Object{
		&admissionregistrationv1.ValidatingAdmissionPolicy{ObjectMeta: name, Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: &admissionregistrationv1.MatchResources{ResourceRules: []admissionregistrationv1.NamedRuleWithOperations{{RuleWithOperations: pods}}},
			Validations:      []admissionregistrationv1.Validation{{Expression: "!('" + blockedLabel + "' in oldObject.metadata.labels)"}},
		}},
		&admissionregistrationv1.ValidatingAdmissionPolicyBinding{ObjectMeta: name, Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: name.Name, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
		}},
		&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "none"}}, // or its pods would be garbage collected
	}
}

// follow applies each step, and waits for the state that the model predicts.
func (r *realJob) follow(ctx context.Context, steps []jobStep, want []string) error {
	if err := r.Create(ctx, r.job); err != nil {
		return err
	}
	for i, step := range steps {
		if err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return r.apply(ctx, step) }); err != nil {
			return fmt.Errorf("%s: %w", step, err)
		}
		if err := fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
			err := r.read(ctx)
			return stateOf(r.job, r.pods) == want[i], err
		}); err != nil {
			return fmt.Errorf("after %q: %w\nmodel: %s\nreal:  %s", step, err, want[i], stateOf(r.job, r.pods))
		}
	}
	return nil
}

func (r *realJob) read(ctx context.Context) error {
	var pods corev1.PodList
	job := &batchv1.Job{}
	err := errors.Join(r.Get(ctx, client.ObjectKeyFromObject(r.job), job), r.List(ctx, &pods, client.InNamespace(r.job.Namespace)))
	if err == nil {
		r.job, r.pods = job, diagnosis.Pointers(pods.Items)
	}
	return err
}

func (r *realJob) apply(ctx context.Context, step jobStep) error {
	if err := r.read(ctx); err != nil {
		return err
	}
	if edit := editFor(step); edit != nil {
		edit(r.job)
		if step == failJob {
			return r.Status().Update(ctx, r.job)
		}
		return r.Update(ctx, r.job)
	}
	p := podFor(step, r.pods)
	if step == blockUpdates {
		return fixture.Poll(ctx, func(ctx context.Context) (bool, error) { // until the policy is in effect
			err := r.Patch(ctx, p, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"metadata": {"labels": {%q: ""}}}`, blockedLabel)))
			return apierrors.IsInvalid(err), nil
		})
	}
	if step == evictPod {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}}
		return cmp.Or(r.Status().Update(ctx, p), r.Delete(ctx, p))
	}
	p.Status.Phase, p.Status.ContainerStatuses = phaseAfter(exitCodes[step]), exitedWith(exitCodes[step])
	return r.Status().Update(ctx, p)
}
