// Package policy embeds the admission policies. The controller compares them with the installed
// ones, and serves the mutating policies as a webhook before Kubernetes 1.36.
package policy

import (
	"bufio"
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Manifests are the policies and their bindings, and the kustomization.
//
//go:embed *.yaml
var Manifests embed.FS

// All returns the policies, each followed by its binding, for a controller that
// runs in the given namespace.
func All(namespace string) ([]runtime.Object, error) {
	files, err := fs.Glob(Manifests, "*.yaml")
	if err != nil {
		return nil, err
	}
	var all []runtime.Object
	for _, file := range files {
		if file == "kustomization.yaml" {
			continue
		}
		objects, err := in(file, namespace)
		if err != nil {
			return nil, fmt.Errorf("config/policy/%s: %w", file, err)
		}
		all = append(all, objects...)
	}
	return all, nil
}

// Mutating returns the policies that change Jobs and CronJobs: the gate.
func Mutating(namespace string) ([]*admissionregistrationv1.MutatingAdmissionPolicy, error) {
	all, err := All(namespace)
	if err != nil {
		return nil, err
	}
	var mutating []*admissionregistrationv1.MutatingAdmissionPolicy
	for _, o := range all {
		if p, ok := o.(*admissionregistrationv1.MutatingAdmissionPolicy); ok {
			mutating = append(mutating, p)
		}
	}
	return mutating, nil
}

// CheckRequest returns the policy distlock-check-request.
func CheckRequest() (*admissionregistrationv1.ValidatingAdmissionPolicy, error) {
	objects, err := in("check-request.yaml", v1alpha1.ControllerNamespace)
	if err != nil {
		return nil, err
	}
	return objects[0].(*admissionregistrationv1.ValidatingAdmissionPolicy), nil
}

var user = regexp.MustCompile("system:serviceaccount:[a-z0-9-]+:" + v1alpha1.ControllerServiceAccount)

// Controller returns the username by which a policy identifies the controller, or "" if it names none.
func Controller(p *admissionregistrationv1.ValidatingAdmissionPolicy) string {
	for _, c := range p.Spec.MatchConditions {
		if found := user.FindString(c.Expression); found != "" {
			return found
		}
	}
	return ""
}

func in(file, namespace string) ([]runtime.Object, error) {
	raw, err := Manifests.ReadFile(file)
	if err != nil {
		return nil, err
	}
	raw = bytes.ReplaceAll(raw, []byte(v1alpha1.ControllerNamespace), []byte(namespace))
	var objects []runtime.Object
	for documents := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(raw))); ; {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects, nil
		}
		if err != nil {
			return nil, err
		}
		o, _, err := clientgoscheme.Codecs.UniversalDeserializer().Decode(document, nil, nil)
		if err != nil {
			return nil, err
		}
		objects = append(objects, o)
	}
}
