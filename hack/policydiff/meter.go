package policydiff

// The API server's matcher and patcher do not report what an evaluation has cost. These wrappers add it to a counter.

import (
	"context"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
)

type meteredConditions struct {
	cel.ConditionEvaluator
	cost *int64
}

// ForInput is a method of cel.ConditionEvaluator.
func (m meteredConditions) ForInput(ctx context.Context, attributes *admission.VersionedAttributes, request *admissionv1.AdmissionRequest,
	bindings cel.OptionalVariableBindings, namespace *corev1.Namespace, budget int64,
) ([]cel.EvaluationResult, int64, error) {
	results, left, err := m.ConditionEvaluator.ForInput(ctx, attributes, request, bindings, namespace, budget)
	*m.cost += budget - left
	return results, left, err
}

type meteredMutation struct {
	cel.MutatingEvaluator
	cost *int64
}

// ForInput is a method of cel.MutatingEvaluator.
func (m meteredMutation) ForInput(ctx context.Context, attributes *admission.VersionedAttributes, request *admissionv1.AdmissionRequest,
	bindings cel.OptionalVariableBindings, namespace *corev1.Namespace, budget int64,
) (cel.EvaluationResult, int64, error) {
	result, left, err := m.MutatingEvaluator.ForInput(ctx, attributes, request, bindings, namespace, budget)
	*m.cost += budget - left
	return result, left, err
}
