package workload

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// Each rerun has another name, which ends with the scheduled minutes, and is valid wherever the CronJob's name is cut.
func TestNewRerun_Name(t *testing.T) {
	scheduled := time.Date(2027, time.March, 1, 3, 0, 0, 0, time.UTC)
	longest := strings.Repeat("a", 52)
	for name, c := range map[string]struct {
		cronJob, lastIndex string
		spec               batchv1.JobSpec
	}{
		"short":           {cronJob: "billing"},
		"longest":         {cronJob: longest},
		"cut after a dot": {cronJob: longest[:41] + ".eu"},
		"indexed":         {cronJob: longest, lastIndex: "-999", spec: batchv1.JobSpec{CompletionMode: new(batchv1.IndexedCompletion), Completions: new(int32(1000))}},
	} {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: c.cronJob}}
		cron.Spec.JobTemplate.Spec = c.spec
		got := NewRerun(cron, scheduled).Name
		if len(validation.IsDNS1123Label(got+c.lastIndex)) > 0 || !strings.HasSuffix(got, "-30064500") || !IsRerunName(got) {
			t.Errorf("%s: got %q", name, got)
		}
		if got == NewRerun(cron, scheduled).Name {
			t.Errorf("%s: two reruns have the name %q", name, got)
		}
	}
}
