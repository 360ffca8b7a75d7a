package policydiff

import (
	"reflect"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/admission"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	jobrequest "github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// jobRequest is what a Job asks of its lock.
type jobRequest struct {
	Options map[string]string `json:"options"`
	// Work is the name under which its success is recorded.
	Work    string `json:"work"`
	IsRerun bool   `json:"isRerun"`
}

// knownDivergences are the Jobs for which adoption has to differ from the gate, by the reason.
var knownDivergences = map[string]func(r request, job *batchv1.Job) bool{
	"the copy can be stale while the gate is missing, so a scheduled run keeps a lock of its own": func(_ request, job *batchv1.Job) bool {
		own, hasOwn := job.Annotations[v1alpha1.LockAnnotation]
		copied, hasCopy := workload.CopiedRequest(&job.Spec)[v1alpha1.LockAnnotation]
		_, hasTime := job.Annotations[batchv1.CronJobScheduledTimestampAnnotation]
		return hasTime && hasOwn && hasCopy && grammar.CanonicalList(own) != grammar.CanonicalList(copied)
	},
	"a stored Job does not show the username of its creator": func(r request, job *batchv1.Job) bool {
		accounts := []string{"system:serviceaccount:kube-system:cronjob-controller", "system:kube-controller-manager"}
		hasUsualManager := len(job.ManagedFields) == 1 && job.ManagedFields[0].Manager == "kube-controller-manager"
		return slices.Contains(accounts, r.User) && jobrequest.IsRerun(job) && !hasUsualManager
	},
}

// Adoption and the plugin repeat the gate's rules in Go. They give a new Job the same request as gate-jobs does.
func TestWithInheritedRequest_SameAsGate(t *testing.T) {
	gate, err := compileOrdered(must(t, loadCurrent)["gate-jobs"])
	fixture.Must(t, err)
	requestsOf := func(r request) (byGate, inGo jobRequest) {
		gated := r.Object
		if patched := gate.evaluate(t.Context(), r).Patched; patched != nil {
			gated = patched
		}
		return requestOf(asJob(t, gated)), requestOf(workload.WithInheritedRequest(asJob(t, r.Object)))
	}
	met := sets.New[string]()
	isUnexplained := func(r request) bool {
		if byGate, inGo := requestsOf(r); reflect.DeepEqual(byGate, inGo) {
			return false
		}
		for reason, applies := range knownDivergences {
			if applies(r, asJob(t, r.Object)) {
				met.Insert(reason)
				return false
			}
		}
		return true
	}
	for _, r := range must(t, loadRequests) {
		if isNewUngatedJob(r) && isUnexplained(r) {
			small := shrink(r, isUnexplained)
			byGate, inGo := requestsOf(small.completed())
			t.Fatalf("the requests differ:\n%s", asYAML(object{"request": small, "gate": byGate, "go": inGo}))
		}
	}
	if unmet := sets.KeySet(knownDivergences).Difference(met); unmet.Len() > 0 {
		t.Errorf("no request diverges because %q", sets.List(unmet))
	}
}

// isNewUngatedJob omits a Job with so many owners that the gate ignores them.
func isNewUngatedJob(r request) bool {
	job := r.subject()
	isNewJob := r.operation() == admission.Create && r.kind() == batchv1.SchemeGroupVersion.WithKind("Job")
	return isNewJob && job.GetLabels()[v1alpha1.GatedLabel] == "" && len(job.GetOwnerReferences()) <= slices.Min(listSizes["ownerReferences"])
}

func asJob(t *testing.T, o object) *batchv1.Job {
	t.Helper()
	job := &batchv1.Job{}
	fixture.Must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(o, job))
	return job
}

func requestOf(job *batchv1.Job) jobRequest {
	if jobrequest.LockOf(job) == "" {
		return jobRequest{}
	}
	r := jobRequest{Options: map[string]string{}, Work: jobrequest.FromJob(job).Work, IsRerun: jobrequest.IsRerun(job)}
	for _, key := range v1alpha1.RequestAnnotations {
		if value, isSet := job.Annotations[key]; isSet {
			r.Options[key] = grammar.CanonicalAnnotation(key, value)
		}
	}
	return r
}
