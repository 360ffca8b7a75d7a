package policydiff

// This file evaluates a policy as the API server does. The API server's own package for validating policies would add gRPC to go.mod, so
// it uses the libraries beneath that.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	celgo "github.com/google/cel-go/cel"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/ptr"
)

// outcome is what a policy makes of a request. It omits the text of an evaluation error, which quotes the expression.
type outcome struct {
	Matches bool `json:"matches"`
	// Fails means that the match conditions, a mutation or the cost budget have failed, so the failure policy applies.
	Fails bool `json:"fails,omitempty"`
	// Patched is the result of a mutating policy.
	Patched object `json:"patched,omitempty"`
	// Violations has the failed validations in their order. The API server rejects a request with the first, or warns about each.
	Violations []violation `json:"violations,omitempty"`
	// Settings decide what those results mean for the request. They are empty if the policy leaves the request alone.
	Settings string `json:"settings,omitempty"`
}

type violation struct {
	// Fails means that the validation could not be evaluated.
	Fails   bool                `json:"fails,omitempty"`
	Reason  metav1.StatusReason `json:"reason,omitempty"`
	Message string              `json:"message,omitempty"`
}

// evaluator is a compiled policy. It is not safe for concurrent use.
type evaluator struct {
	manifest
	compiler    *cel.CompositedCompiler
	matcher     matchconditions.Matcher
	validations cel.ConditionEvaluator
	messages    cel.ConditionEvaluator
	patchers    []patch.Patcher

	// cost is the CEL cost of the last evaluation, and violated has the indexes of the validations that were false in it.
	cost     int64
	violated []int
}

// Kubernetes 1.32, the oldest supported version, accepts a new expression only in the CEL of 1.31. It evaluates the validating
// policies and all match conditions. The controller or a newer API server evaluates the rest.
var (
	oldestCEL = environment.MustBaseEnvSet(version.MajorMinor(1, 31))
	newestCEL = environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion())
)

// compile fails for an expression that a supported version of Kubernetes would reject. The policy can also call the given functions.
func compile(m manifest, functions ...celgo.EnvOption) (*evaluator, error) {
	extension := environment.VersionedOptions{IntroducedVersion: version.MajorMinor(1, 0), EnvOptions: functions}
	forConditions, err := oldestCEL.Extend(extension)
	if err != nil {
		return nil, err
	}
	forBody := forConditions
	if len(m.Mutations) > 0 {
		forBody, err = newestCEL.Extend(extension)
		if err != nil {
			return nil, err
		}
	}
	e := &evaluator{manifest: m}
	e.compiler, err = cel.NewCompositedCompiler(forBody)
	if err != nil {
		return nil, err
	}
	return e, errors.Join(e.compileConditions(cel.NewConditionCompiler(forConditions)), e.compileVariables(), e.compileValidations(), e.compileMutations())
}

var declarations = cel.OptionalVariableDeclarations{HasAuthorizer: true}

func (e *evaluator) compileAll(compiler cel.ConditionCompiler, expressions []cel.ExpressionAccessor) (cel.ConditionEvaluator, error) {
	compiled := compiler.CompileCondition(expressions, declarations, environment.NewExpressions)
	return meteredConditions{ConditionEvaluator: compiled, cost: &e.cost}, errors.Join(compiled.CompilationErrors()...)
}

func (e *evaluator) compileConditions(compiler cel.ConditionCompiler) error {
	var conditions []cel.ExpressionAccessor
	for _, c := range e.MatchConditions {
		conditions = append(conditions, (*matchconditions.MatchCondition)(&c))
	}
	compiled, err := e.compileAll(compiler, conditions)
	e.matcher = matchconditions.NewMatcher(compiled, new(admissionregistrationv1.Fail), "policy", "compare", "any")
	return err
}

func (e *evaluator) compileVariables() error {
	for _, v := range e.Variables {
		result := e.compiler.CompileAndStoreVariable(expression{name: v.Name, text: v.Expression, result: celgo.AnyType}, declarations, environment.NewExpressions)
		if result.Error != nil {
			return fmt.Errorf("variable %s: %w", v.Name, result.Error)
		}
	}
	return nil
}

func (e *evaluator) compileValidations() error {
	validations := make([]cel.ExpressionAccessor, len(e.Validations))
	messages := make([]cel.ExpressionAccessor, len(e.Validations))
	for i, v := range e.Validations {
		validations[i] = expression{text: v.Expression, result: celgo.BoolType}
		if v.MessageExpression != "" {
			messages[i] = expression{text: v.MessageExpression, result: celgo.StringType}
		}
	}
	var validationsErr, messagesErr error
	e.validations, validationsErr = e.compileAll(e.compiler, validations)
	e.messages, messagesErr = e.compileAll(e.compiler, messages)
	return errors.Join(validationsErr, messagesErr)
}

func (e *evaluator) compileMutations() error {
	withPatches := declarations
	withPatches.HasPatchTypes = true
	for _, m := range e.Mutations {
		compiled := e.compiler.CompileMutatingEvaluator(&patch.JSONPatchCondition{Expression: m.JSONPatch.Expression}, withPatches, environment.NewExpressions)
		if err := errors.Join(compiled.CompilationErrors()...); err != nil {
			return err
		}
		e.patchers = append(e.patchers, patch.NewJSONPatcher(meteredMutation{MutatingEvaluator: compiled, cost: &e.cost}))
	}
	return nil
}

func (e *evaluator) evaluate(ctx context.Context, r request) outcome {
	e.cost = 0
	e.violated = nil
	if !e.sees(r) {
		return outcome{}
	}
	ctx = e.compiler.CreateContext(ctx)
	match := e.matcher.Match(ctx, r.attributes(), nil, r.authorizer()) //nolint:contextcheck // it is derived from ctx
	if !match.Matches && match.Error == nil {
		return outcome{}
	}
	result := outcome{Matches: match.Matches, Settings: e.Settings}
	err := match.Error
	switch {
	case err != nil:
	case len(e.patchers) > 0:
		result.Patched, err = e.mutate(ctx, r) //nolint:contextcheck // as above
	default:
		result.Violations, err = e.validate(ctx, r) //nolint:contextcheck // as above
	}
	result.Fails = err != nil
	return result
}

func (e *evaluator) mutate(ctx context.Context, r request) (object, error) {
	attributes := r.attributes()
	for _, patcher := range e.patchers {
		patched, err := patcher.Patch(ctx, patch.Request{
			MatchedResource:     r.resource(),
			VersionedAttributes: attributes,
			ObjectInterfaces:    admission.NewObjectInterfacesFromScheme(clientgoscheme.Scheme),
		}, celconfig.RuntimeCELCostBudget)
		if err != nil {
			return nil, err
		}
		attributes.UpdateObject(patched)
	}
	return attributes.VersionedObject.Object().(*unstructured.Unstructured).Object, nil
}

// validate evaluates every message, even that of a validation which has passed, because the API server does.
func (e *evaluator) validate(ctx context.Context, r request) ([]violation, error) {
	attributes := r.attributes()
	input := cel.CreateAdmissionRequest(attributes, metav1.GroupVersionResource(r.resource()), metav1.GroupVersionKind(r.kind()))
	bindings := cel.OptionalVariableBindings{Authorizer: r.authorizer()}
	verdicts, budget, err := e.validations.ForInput(ctx, attributes, input, bindings, r.namespaceObject(), celconfig.RuntimeCELCostBudget)
	if err != nil {
		return nil, err
	}
	messages, _, err := e.messages.ForInput(ctx, attributes, input, bindings, r.namespaceObject(), budget)
	if err != nil {
		return nil, err
	}
	var violations []violation
	for i, verdict := range verdicts {
		switch v := e.Validations[i]; {
		case verdict.Error != nil:
			violations = append(violations, violation{Fails: true})
		case verdict.EvalResult.Value() != true:
			e.violated = append(e.violated, i)
			violations = append(violations, violation{Reason: ptr.Deref(v.Reason, ""), Message: messageOf(v, messages[i])})
		}
	}
	return violations, nil
}

// messageOf returns the computed message of a validation, or else its fixed one, which can be empty.
func messageOf(v admissionregistrationv1.Validation, computed cel.EvaluationResult) string {
	if computed.Error != nil || computed.EvalResult == nil {
		return strings.TrimSpace(v.Message)
	}
	return fmt.Sprint(computed.EvalResult.Value())
}

// expression adapts a variable, validation or message to the compiler.
type expression struct {
	name, text string
	result     *celgo.Type
}

// GetName is a method of cel.NamedExpressionAccessor.
func (e expression) GetName() string { return e.name }

// GetExpression is a method of cel.ExpressionAccessor.
func (e expression) GetExpression() string { return e.text }

// ReturnTypes is a method of cel.ExpressionAccessor.
func (e expression) ReturnTypes() []*celgo.Type { return []*celgo.Type{e.result} }
