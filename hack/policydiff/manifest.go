package policydiff

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/distlock-dev/distlock/internal/policysource"
	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// manifest is a validating or mutating policy and its binding. The zero value stands for an absent policy, which sees no request.
type manifest struct {
	MatchConstraints admissionregistrationv1.MatchResources   `json:"matchConstraints"`
	MatchConditions  []admissionregistrationv1.MatchCondition `json:"matchConditions"`
	Variables        []admissionregistrationv1.Variable       `json:"variables"`
	Validations      []admissionregistrationv1.Validation     `json:"validations"`
	Mutations        []admissionregistrationv1.Mutation       `json:"mutations"`

	// Binding has the binding's selectors.
	Binding admissionregistrationv1.MatchResources `json:"-"`
	// Settings has, in JSON, all fields of both objects that an evaluation does not cover, such as failurePolicy and validationActions.
	Settings string `json:"-"`
}

// manifests has the policies of one version, by their names without the prefix distlock-.
type manifests map[string]manifest

// currentManifests returns the policies of today's sources, whether or not config/policy has been regenerated.
func currentManifests() (manifests, error) {
	policies, err := policysource.Generate(os.DirFS("../../policies"), policysource.SharedWithGo())
	if err != nil {
		return nil, err
	}
	all := manifests{}
	for _, p := range policies {
		if err := all.add(p.Name+".yaml", p.Manifest); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// manifestsAt returns the policies of a Git revision.
func manifestsAt(ctx context.Context, revision string) (manifests, error) {
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	archive, err := exec.CommandContext(ctx, "git", "-C", root, "archive", revision, "config/policy").Output()
	if err != nil {
		return nil, fmt.Errorf("reading config/policy at %q: %w; in a shallow clone, run git fetch --unshallow", revision, err)
	}
	files := tar.NewReader(bytes.NewReader(archive))
	all := manifests{}
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(files)
		if err != nil {
			return nil, err
		}
		if err := all.add(path.Base(header.Name), text); err != nil {
			return nil, err
		}
	}
}

// add adds the policy in a file, and ignores any other file.
func (all manifests) add(file string, text []byte) error {
	name, isYAML := strings.CutSuffix(file, ".yaml")
	if !isYAML || name == "kustomization" {
		return nil
	}
	m, err := parseManifest(text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	all[name] = m
	return nil
}

func parseManifest(text []byte) (manifest, error) {
	policyText, bindingText, _ := bytes.Cut(text, []byte("\n---\n"))
	var typedPolicy struct {
		Spec manifest `json:"spec"`
	}
	var typedBinding admissionregistrationv1.ValidatingAdmissionPolicyBinding
	var policyFields, bindingFields object
	err := errors.Join(
		yaml.Unmarshal(policyText, &typedPolicy), yaml.Unmarshal(policyText, &policyFields),
		yaml.Unmarshal(bindingText, &typedBinding), yaml.Unmarshal(bindingText, &bindingFields))
	if err != nil {
		return manifest{}, err
	}
	for _, evaluated := range []string{"matchConstraints.resourceRules", "matchConditions", "variables", "validations", "mutations"} {
		unstructured.RemoveNestedField(policyFields, strings.Split("spec."+evaluated, ".")...)
	}
	settings, err := json.Marshal([]object{policyFields, bindingFields})
	m := typedPolicy.Spec
	m.Settings = string(settings)
	if typedBinding.Spec.MatchResources != nil {
		m.Binding = *typedBinding.Spec.MatchResources
	}
	return m, err
}

// withExpressions returns a copy in which each expression is replaced. Its place names the condition, variable or validation.
func (m manifest) withExpressions(replace func(place, expression string) (string, error)) (manifest, error) {
	var problems []error
	visit := func(place string, expression *string) {
		if *expression == "" {
			return
		}
		replaced, err := replace(place, *expression)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", place, err))
		}
		*expression = replaced
	}
	m.MatchConditions = slices.Clone(m.MatchConditions)
	for i, c := range m.MatchConditions {
		visit("condition "+c.Name, &m.MatchConditions[i].Expression)
	}
	m.Variables = slices.Clone(m.Variables)
	for i, v := range m.Variables {
		visit("variable "+v.Name, &m.Variables[i].Expression)
	}
	m.Validations = slices.Clone(m.Validations)
	for i := range m.Validations {
		visit(fmt.Sprint("validation ", i), &m.Validations[i].Expression)
		visit(fmt.Sprint("message ", i), &m.Validations[i].MessageExpression)
	}
	m.Mutations = slices.Clone(m.Mutations)
	for i, mutation := range m.Mutations {
		m.Mutations[i] = *mutation.DeepCopy()
		visit(fmt.Sprint("mutation ", i), &m.Mutations[i].JSONPatch.Expression)
	}
	return m, errors.Join(problems...)
}

// sees reports whether one of the policy's rules names the resource and the operation of a request. It ignores selectors.
func (m manifest) sees(r request) bool {
	return slices.ContainsFunc(m.MatchConstraints.ResourceRules, func(rule admissionregistrationv1.NamedRuleWithOperations) bool {
		return slices.Contains(rule.APIGroups, r.kind().Group) &&
			slices.Contains(rule.Resources, path.Join(r.resource().Resource, r.SubResource)) &&
			slices.Contains(rule.Operations, admissionregistrationv1.OperationType(r.operation()))
	})
}
