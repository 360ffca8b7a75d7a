package gate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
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
// labeled, or nil. As in the API server, an expression that fails is a rejection. The check is made in the controller's name, which
// exempts the Job from the rules that a stored Job may break.
func CheckRequest(ctx context.Context, job *batchv1.Job) error {
	check, err := requestCheck()
	if err != nil {
		return err
	}
	typed := *job
	for _, meta := range []*metav1.ObjectMeta{&typed.ObjectMeta, &typed.Spec.Template.ObjectMeta} {
		meta.Annotations = mostRelevant(meta.Annotations)
		meta.Labels = mostRelevant(meta.Labels)
	}
	typed.SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind("Job"))
	request := &admissionv1.AdmissionRequest{Operation: admissionv1.Create, Kind: metav1.GroupVersionKind(typed.GroupVersionKind())}
	request.UserInfo.Username = v1alpha1.ControllerUser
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

// maxChecked is how many annotations or labels of one map are checked. A loop in CEL takes quadratic time, and no lock is
// granted while adoption checks a Job.
const maxChecked = 256

// mostRelevant returns at most maxChecked entries of a map: first the request, and then those that can be mistakes.
func mostRelevant(all map[string]string) map[string]string {
	if len(all) <= maxChecked {
		return all
	}
	rank := func(key string) int {
		isRequest := slices.Contains(v1alpha1.RequestAnnotations, strings.TrimPrefix(key, v1alpha1.CronJobCopyPrefix))
		switch {
		case isRequest, key == v1alpha1.GatedLabel:
			return 0
		case strings.HasPrefix(key, v1alpha1.GroupVersion.Group+"/"):
			return 1
		case all[key] == "": // as left by an unquoted list of locks
			return 2
		}
		return 3
	}
	keys := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a, b)) })
	kept := map[string]string{}
	for _, key := range keys[:maxChecked] {
		kept[key] = all[key]
	}
	return kept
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
