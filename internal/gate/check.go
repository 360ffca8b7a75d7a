package gate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
)

// CheckRequest returns why the embedded policy distlock-check-request would reject the creation of a Job that the gate has
// labeled, or nil. As in the API server, an expression that fails is a rejection.
func CheckRequest(ctx context.Context, job *batchv1.Job) error {
	check, err := requestCheck()
	if err != nil {
		return err
	}
	typed := *job
	typed.SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind("Job"))
	request := &admissionv1.AdmissionRequest{Operation: admissionv1.Create, Kind: metav1.GroupVersionKind(typed.GroupVersionKind())}
	request.Object.Raw, err = json.Marshal(&typed)
	if err != nil {
		return err
	}
	raw, err := check.admit(context.WithoutCancel(ctx), request) // a cancellation is no rejection
	if err != nil {
		return err
	}
	var checked metav1.PartialObjectMetadata
	if err := json.Unmarshal(raw, &checked); err != nil {
		return err
	}
	if rejection := checked.Annotations[v1alpha1.RejectedAnnotation]; rejection != "" {
		return errors.New(rejection)
	}
	return nil
}

// requestCheck compiles distlock-check-request on first use, as a mutation that stores the message of the first broken rule.
var requestCheck = sync.OnceValues(func() (*evaluator, error) {
	source, err := policy.CheckRequest()
	if err != nil {
		return nil, err
	}
	var firstBroken strings.Builder
	for _, rule := range source.Spec.Validations {
		message := rule.MessageExpression
		if message == "" {
			message = strconv.Quote(rule.Message)
		}
		fmt.Fprintf(&firstBroken, "!(%s) ? (%s) : ", rule.Expression, message)
	}
	patch := fmt.Sprintf("[JSONPatch{op: 'add', path: '/metadata/annotations', value: {%q: string(%s'')}}]", v1alpha1.RejectedAnnotation, &firstBroken)
	return compile(&admissionregistrationv1.MutatingAdmissionPolicy{ObjectMeta: source.ObjectMeta, Spec: admissionregistrationv1.MutatingAdmissionPolicySpec{
		FailurePolicy: source.Spec.FailurePolicy, MatchConditions: source.Spec.MatchConditions, Variables: source.Spec.Variables,
		Mutations: []admissionregistrationv1.Mutation{{JSONPatch: &admissionregistrationv1.JSONPatch{Expression: patch}}},
	}})
})
