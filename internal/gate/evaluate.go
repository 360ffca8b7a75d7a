// Package gate serves the mutating policies of config/policy as a webhook before Kubernetes 1.36,
// which has no MutatingAdmissionPolicy. It evaluates them with the API server's own library.
package gate

import (
	"context"
	"errors"
	"fmt"

	celgo "github.com/google/cel-go/cel"
	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/cel/environment"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
)

// evaluator is a compiled mutating policy. It is safe for concurrent use.
type evaluator struct {
	name     string
	compiler *cel.CompositedCompiler
	matcher  matchconditions.Matcher
	patchers []patch.Patcher
}

// compile supports only what DistLock's policies use: JSON patches, and no parameters.
func compile(policy *admissionregistrationv1.MutatingAdmissionPolicy) (*evaluator, error) {
	compiler, err := cel.NewCompositedCompiler(environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion()))
	if err != nil {
		return nil, err
	}
	var variables []cel.NamedExpressionAccessor
	for _, v := range policy.Spec.Variables {
		variables = append(variables, &variable{v})
	}
	compiler.CompileAndStoreVariables(variables, cel.OptionalVariableDeclarations{}, environment.StoredExpressions)
	var conditions []cel.ExpressionAccessor
	for i := range policy.Spec.MatchConditions {
		conditions = append(conditions, (*matchconditions.MatchCondition)(&policy.Spec.MatchConditions[i]))
	}
	e := &evaluator{name: policy.Name, compiler: compiler}
	e.matcher = matchconditions.NewMatcher(compiler.CompileCondition(conditions, cel.OptionalVariableDeclarations{}, environment.StoredExpressions),
		policy.Spec.FailurePolicy, "webhook", "admit", policy.Name)
	for _, m := range policy.Spec.Mutations {
		if m.JSONPatch == nil {
			return nil, fmt.Errorf("a mutation of %s is a %s: only JSONPatch can be evaluated here", policy.Name, m.PatchType)
		}
		compiled := compiler.CompileMutatingEvaluator(&patch.JSONPatchCondition{Expression: m.JSONPatch.Expression},
			cel.OptionalVariableDeclarations{HasPatchTypes: true}, environment.StoredExpressions)
		if err := errors.Join(compiled.CompilationErrors()...); err != nil {
			return nil, fmt.Errorf("compiling %s: %w", policy.Name, err)
		}
		e.patchers = append(e.patchers, patch.NewJSONPatcher(compiled))
	}
	return e, nil
}

// variable adapts a policy's variable to the compiler.
type variable struct {
	admissionregistrationv1.Variable
}

// GetName is a method of cel.NamedExpressionAccessor.
func (v *variable) GetName() string { return v.Name }

// GetExpression is a method of cel.NamedExpressionAccessor.
func (v *variable) GetExpression() string { return v.Expression }

// ReturnTypes allows any type.
func (v *variable) ReturnTypes() []*celgo.Type { return []*celgo.Type{celgo.AnyType, celgo.DynType} }

// admit returns the mutated object of a request, in JSON.
func (e *evaluator) admit(ctx context.Context, request *admissionv1.AdmissionRequest) ([]byte, error) {
	attributes, err := attributesOf(request)
	if err != nil {
		return nil, err
	}
	ctx = e.compiler.CreateContext(ctx)
	match := e.matcher.Match(ctx, attributes, nil, nil) //nolint:contextcheck // it is one of ctx
	if match.Error != nil {
		return nil, match.Error
	}
	if !match.Matches {
		return request.Object.Raw, nil
	}
	for _, patcher := range e.patchers {
		object, err := patcher.Patch(ctx, patch.Request{ //nolint:contextcheck // as above
			MatchedResource:     attributes.GetResource(),
			VersionedAttributes: attributes,
			ObjectInterfaces:    admission.NewObjectInterfacesFromScheme(clientgoscheme.Scheme),
		}, celconfig.RuntimeCELCostBudget)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.name, err)
		}
		attributes.UpdateObject(object)
	}
	return json.Marshal(attributes.VersionedObject.Object())
}

// attributesOf converts a request to the form that admission plugins use.
func attributesOf(request *admissionv1.AdmissionRequest) (*admission.VersionedAttributes, error) {
	kind := schema.GroupVersionKind(request.Kind)
	var objects [3]runtime.Object
	for i, raw := range [][]byte{request.Object.Raw, request.OldObject.Raw, request.Options.Raw} {
		if len(raw) == 0 || string(raw) == "null" {
			continue
		}
		object := &unstructured.Unstructured{}
		if err := json.Unmarshal(raw, &object.Object); err != nil { // integers stay integers, as in the API server
			return nil, fmt.Errorf("reading the request: %w", err)
		}
		objects[i] = object
	}
	attributes := &admission.VersionedAttributes{
		Attributes: admission.NewAttributesRecord(objects[0], objects[1], kind, request.Namespace, request.Name,
			schema.GroupVersionResource(request.Resource), request.SubResource, admission.Operation(request.Operation),
			objects[2], request.DryRun != nil && *request.DryRun, userOf(request.UserInfo)),
		VersionedKind: kind,
	}
	if objects[0] != nil {
		attributes.VersionedObject.Set(objects[0])
	}
	if objects[1] != nil {
		attributes.VersionedOldObject.Set(objects[1])
	}
	return attributes, nil
}

func userOf(u authenticationv1.UserInfo) user.Info {
	extra := make(map[string][]string, len(u.Extra))
	for k, v := range u.Extra {
		extra[k] = v
	}
	return &user.DefaultInfo{Name: u.Username, UID: u.UID, Groups: u.Groups, Extra: extra}
}
