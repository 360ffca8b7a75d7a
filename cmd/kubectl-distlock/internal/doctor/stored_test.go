package doctor

import (
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A workload gets a warning if it could not be created again.
func TestStoredMistakes_Warnings(t *testing.T) {
	const (
		lock     = "distlock.dev/lock: ledger, "
		onceTrue = lock + `distlock.dev/once: "True"`
		finished = `status: {conditions: [{type: Complete, status: "True"}]}`
		inJobs   = `spec: {jobTemplate: {metadata: {annotations: {distlock.dev/lock: disk}}}}`
	)
	for name, c := range map[string]struct {
		cronJob                   bool
		annotations, fields, want string
	}{
		"a Boolean name":              {annotations: onceTrue, want: "OnceNameBoolean"},
		"a Boolean name in a CronJob": {cronJob: true, annotations: onceTrue, want: "OnceNameBoolean"},
		"a finished hook with one":    {annotations: onceTrue, fields: finished, want: "OnceNameBoolean"},
		"a run with one":              {annotations: onceTrue, fields: "spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}}}"},
		"another name":                {annotations: lock + "distlock.dev/once: true-up"},
		"a finished, misspelled hook": {annotations: "distlock.io/lock: ledger", fields: finished, want: "AnnotationMisspelled"},
		"another lock in jobTemplate": {cronJob: true, annotations: lock, fields: inJobs, want: "LockOverridden"},
		"that lock also in metadata":  {cronJob: true, annotations: `distlock.dev/lock: "ledger, disk"`, fields: inJobs},
		"that lock only there":        {cronJob: true, fields: inJobs},
	} {
		t.Run(name, func(t *testing.T) {
			var o metav1.Object = &batchv1.Job{}
			if c.cronJob {
				o = &batchv1.CronJob{}
			}
			fixture.Must(t, yaml.Unmarshal([]byte("{metadata: {annotations: {"+c.annotations+"}}, "+c.fields+"}"), o))
			var check Check
			checkWorkload(&check, "Job", o)
			var got []string
			for _, warning := range check.Warnings {
				got = append(got, warning.Reason)
			}
			if !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("got the warnings %v, want %q", check.Warnings, c.want)
			}
		})
	}
}

// Recording a name prevents its work, so only a Job that has done the work gets that advice.
func TestStoredMistakes_RecordsOnlyDoneWork(t *testing.T) {
	for name, c := range map[string]struct {
		conditions string
		records    bool
	}{
		"succeeded": {`{type: Complete, status: "True"}`, true},
		"skipped":   {`{type: Complete, status: "True", reason: ` + v1alpha1.ReasonAlreadyDone + `}`, false},
		"failed":    {`{type: Failed, status: "True"}`, false},
		"waiting":   {``, false},
	} {
		t.Run(name, func(t *testing.T) {
			var job batchv1.Job
			manifest := `{metadata: {annotations: {distlock.dev/lock: ledger, distlock.dev/once: "true"}}, status: {conditions: [` + c.conditions + `]}}`
			fixture.Must(t, yaml.Unmarshal([]byte(manifest), &job))
			var check Check
			checkWorkload(&check, "Job", &job)
			if len(check.Warnings) != 1 {
				t.Fatalf("got the warnings %v, want one", check.Warnings)
			}
			if advice := check.Warnings[0].Remedy; strings.Contains(advice, "--once NAME") != c.records {
				t.Errorf("got the advice %q; it should record the work: %t", advice, c.records)
			}
		})
	}
}
