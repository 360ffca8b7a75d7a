package jobs

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// apply performs an operation on one twin, and returns the response.
func (p *jobPair) apply(operation string, s variant, seed uint64) string {
	switch operation {
	case "read-modify-write":
		return reasonOf(retry.RetryOnConflict(retry.DefaultBackoff, func() error { return p.readModifyWrite(s) }))
	case "label":
		return p.kubectl(s, "label", "--overwrite", p.kind, "work", fmt.Sprint("team=", seed%3))
	case "scale":
		// The default output cannot be compared: it says "(no change)" only if no status write occurred during the command.
		return p.kubectl(s, "patch", "job", "work", "--patch", fmt.Sprintf(`{"spec": {"parallelism": %d}}`, 1+seed%2), "--output=jsonpath={.spec.parallelism}")
	case "trigger":
		return p.trigger(s)
	case "evict", "delete a pod":
		return reasonOf(p.interrupt(s, operation == "evict"))
	case "delete":
		return p.kubectl(s, "delete", p.kind, "work")
	}
	manifest, err := json.Marshal(p.manifest(s))
	fixture.Must(p.T, err)
	file := filepath.Join(p.dir, "manifest.json")
	fixture.Must(p.T, os.WriteFile(file, manifest, 0o600))
	return p.kubectl(s, append(strings.Fields(operation), "--filename", file)...)
}

func reasonOf(err error) string {
	if err == nil {
		return "ok"
	}
	return "error " + string(apierrors.ReasonForError(err))
}

// kubectl returns the output of a command, or the fields that its error names. It repeats a command that conflicted
// with a controller's write, because kubectl replace does not.
func (p *jobPair) kubectl(s variant, args ...string) string {
	var out []byte
	modified := func(err error) bool { return strings.Contains(err.Error(), "the object has been modified") }
	err := retry.OnError(retry.DefaultBackoff, modified, func() (err error) {
		out, err = testEnv.Kubectl(p.Context(), append(args, "--namespace", s.namespace)...)
		return err
	})
	if err != nil {
		return fmt.Sprint("error ", regexp.MustCompile(`(spec\.selector|spec\.template): (Required|Invalid)|conflicts? with "[^"]*"|denied request`).FindString(err.Error()))
	}
	return strings.ReplaceAll(strings.TrimSpace(string(out)), s.namespace, "NAMESPACE")
}

// readModifyWrite assigns the manifest's fields to the stored object, as an operator does.
func (p *jobPair) readModifyWrite(s variant) error {
	desired := p.manifest(s)
	stored := desired.DeepCopyObject().(client.Object)
	if err := admin.Get(p.Context(), client.ObjectKeyFromObject(desired), stored); err != nil {
		return err
	}
	stored.SetLabels(desired.GetLabels())
	stored.SetAnnotations(desired.GetAnnotations())
	switch stored := stored.(type) {
	case *batchv1.CronJob:
		stored.Spec = desired.(*batchv1.CronJob).Spec
	case *batchv1.Job:
		template := desired.(*batchv1.Job).Spec.Template
		maps.DeleteFunc(stored.Spec.Template.Labels, func(key, _ string) bool {
			_, wanted := template.Labels[key]
			return !wanted && !strings.HasSuffix(key, "job-name") && !strings.HasSuffix(key, "controller-uid")
		})
		stored.Spec.Template.Annotations, stored.Spec.Template.Spec = template.Annotations, template.Spec
	}
	return admin.Update(p.Context(), stored)
}

// trigger starts a run, which must be gated exactly if the stored CronJob has the annotation.
func (p *jobPair) trigger(s variant) string {
	response, cron, job := p.kubectl(s, "create", "job", "work", "--from=cronjob/work"), &batchv1.CronJob{}, &batchv1.Job{}
	key := client.ObjectKey{Namespace: s.namespace, Name: "work"}
	fixture.Must(p.T, admin.Get(p.Context(), key, cron))
	fixture.Must(p.T, admin.Get(p.Context(), key, job))
	wanted := cron.Annotations[v1alpha1.LockAnnotation]+cron.Spec.JobTemplate.Annotations[v1alpha1.LockAnnotation] != ""
	if gated := job.Labels[v1alpha1.GatedLabel] != ""; gated != wanted {
		p.Errorf("the CronJob requests a lock: %t, but its run is gated: %t", wanted, gated)
	}
	return response
}

// interrupt removes one running pod, and waits until it is gone.
func (p *jobPair) interrupt(s variant, evict bool) (err error) {
	pods := p.runningPods(s)
	if len(pods) == 0 {
		return nil
	}
	if evict {
		err = admin.SubResource("eviction").Create(p.Context(), &pods[0], &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pods[0].Name}})
	} else {
		err = admin.Delete(p.Context(), &pods[0])
	}
	p.kubectl(s, "wait", "--for=delete", "pod/"+pods[0].Name)
	return err
}
