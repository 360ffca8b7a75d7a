package reconciler

import (
	"context"
	"errors"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// failingReader fails to get any object.
type failingReader struct{ client.Reader }

func (failingReader) Get(context.Context, client.ObjectKey, client.Object, ...client.GetOption) error {
	return errors.New("unexpected read")
}

// Only a CronJob's run for a scheduled time can share its record with another CronJob. Any other Job is skipped without a read.
func TestExplainSharedOnceName_OtherJobs(t *testing.T) {
	for name, change := range map[string]func(*batchv1.Job){
		"orphaned run": func(job *batchv1.Job) { job.OwnerReferences = nil },
		"manual run":   func(job *batchv1.Job) { delete(job.Annotations, batchv1.CronJobScheduledTimestampAnnotation) },
	} {
		job := &batchv1.Job{}
		job.Annotations = map[string]string{}
		makeScheduledRun(job)
		change(job)
		if why, err := explainSharedOnceName(t.Context(), failingReader{}, &decision{}, job); why != "" || err != nil {
			t.Errorf("%s: got %q with the error %v", name, why, err)
		}
	}
}
