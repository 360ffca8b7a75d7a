package policy

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Differences returns the spec fields in which an installed policy or binding differs from the shipped one.
// Labels and annotations don't count: they belong to the installation. Neither does its scope.
func Differences(want, have runtime.Object, scope *metav1.LabelSelector) ([]string, error) {
	a, err := specOf(withoutAllowedSelectors(want, want, scope))
	if err != nil {
		return nil, err
	}
	b, err := specOf(withoutAllowedSelectors(have, want, scope))
	if err != nil {
		return nil, err
	}
	var differ []string
	for _, field := range slices.Sorted(maps.Keys(a)) {
		if !sameField(field, SingleSpaced(a[field]), SingleSpaced(b[field])) {
			differ = append(differ, "spec."+field)
		}
		delete(b, field)
	}
	for _, field := range slices.Sorted(maps.Keys(b)) {
		differ = append(differ, "spec."+field)
	}
	return differ, nil
}

// sameField reports whether a field of spec matches. Additional validationActions are harmless, and
// survive reapplying the policies.
func sameField(field string, want, have any) bool {
	actions, isList := want.([]any)
	others, _ := have.([]any)
	if field == "validationActions" && isList {
		return !slices.ContainsFunc(actions, func(a any) bool { return !slices.Contains(others, a) })
	}
	return reflect.DeepEqual(want, have)
}

// SingleSpaced collapses the white space in all strings of an unstructured value. Kustomize adds
// empty lines to folded YAML, which make no difference to CEL.
func SingleSpaced(v any) any {
	switch v := v.(type) {
	case string:
		return strings.Join(strings.Fields(v), " ")
	case []any:
		list := make([]any, 0, len(v))
		for _, e := range v {
			list = append(list, SingleSpaced(e))
		}
		return list
	case map[string]any:
		m := make(map[string]any, len(v))
		for k, e := range v {
			m[k] = SingleSpaced(e)
		}
		return m
	}
	return v
}

// specOf returns the spec with the defaults that the API server adds.
func specOf(o runtime.Object) (map[string]any, error) {
	all, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		return nil, err
	}
	spec, _ := all["spec"].(map[string]any)
	match, ok := spec["matchConstraints"].(map[string]any)
	if !ok {
		return spec, nil
	}
	setDefault(match, "matchPolicy", string(admissionregistrationv1.Equivalent))
	setDefault(match, "namespaceSelector", map[string]any{})
	setDefault(match, "objectSelector", map[string]any{})
	rules, _ := match["resourceRules"].([]any)
	for _, rule := range rules {
		if rule, ok := rule.(map[string]any); ok {
			setDefault(rule, "scope", string(admissionregistrationv1.AllScopes))
		}
	}
	return spec, nil
}

func setDefault(m map[string]any, key string, value any) {
	if _, ok := m[key]; !ok {
		m[key] = value
	}
}
