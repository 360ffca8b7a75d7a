// Command gitops reports the health that Argo CD's and Flux's own libraries assign to an object. It
// is a separate module so that their dependencies stay out of the product and the tests.
//
// Usage: gitops CONFIG_DIRECTORY <object.json
//
// It prints the result of DistLock's Argo CD health check. For a Job, that is followed by the results
// of Argo CD's built-in check, DistLock's Flux expressions, and Flux's built-in check.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/argoproj/argo-cd/gitops-engine/pkg/health"
	"github.com/fluxcd/pkg/apis/kustomize"
	"github.com/fluxcd/pkg/runtime/cel"
	"github.com/fluxcd/pkg/runtime/statusreaders"
	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	luajson "layeh.com/gopher-json"
	"sigs.k8s.io/yaml"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: gitops CONFIG_DIRECTORY <object.json")
	}
	object := &unstructured.Unstructured{}
	check(json.NewDecoder(os.Stdin).Decode(object))
	if object.GetKind() != "Job" {
		fmt.Println(argoScript(object))
		return
	}
	builtIn, err := health.GetResourceHealth(object, nil)
	check(err)
	fmt.Println(argoScript(object), builtIn.Status, fluxExpressions(object), statusreaders.ComputeJobStatus(object).Status)
}

// argoScript runs the health check in Argo CD's interpreter, without the optional libraries.
func argoScript(object *unstructured.Unstructured) string {
	var patch struct{ Data map[string]string }
	read("argocd/health.yaml", &patch)
	vm := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer vm.Close()
	lua.OpenBase(vm)
	text, err := object.MarshalJSON()
	check(err)
	value, err := luajson.Decode(vm, text)
	check(err)
	vm.SetGlobal("obj", value)
	check(vm.DoString(patch.Data["resource.customizations.health.batch_"+object.GetKind()]))
	return vm.GetField(vm.Get(-1), "status").String()
}

func fluxExpressions(object *unstructured.Unstructured) string {
	var patch struct {
		Spec struct{ HealthCheckExprs []kustomize.CustomHealthCheck }
	}
	read("flux/health.yaml", &patch)
	evaluator, err := cel.NewStatusEvaluator(&patch.Spec.HealthCheckExprs[0].HealthCheckExpressions)
	check(err)
	result, err := evaluator.Evaluate(context.Background(), object)
	check(err)
	return result.Status.String()
}

func read(file string, into any) {
	text, err := os.ReadFile(filepath.Join(os.Args[1], file))
	check(err)
	check(yaml.Unmarshal(text, into))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
