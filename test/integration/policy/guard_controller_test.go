package policy

import (
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func TestGuardController_Updates(t *testing.T) {
	ns := newNamespace(t)
	paused := spec(func(s *batchv1.JobSpec) { s.Suspend = new(true) })
	otherJob, gatedJob, otherCron, lockedCron := newJob(ns, paused), newJob(ns, locked), newCronJob(ns), newCronJob(ns, locked)
	hooks := &admissionregistrationv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "confined"},
		Webhooks: []admissionregistrationv1.MutatingWebhook{{ // without rules, it is never called
			Name: "confined.example.com", ClientConfig: admissionregistrationv1.WebhookClientConfig{URL: new("https://127.0.0.1")},
			SideEffects: new(admissionregistrationv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
		}},
	}
	for _, o := range []client.Object{otherJob, gatedJob, otherCron, lockedCron, hooks} {
		create(t, o)
	}
	const pods = `{"spec": {"jobTemplate": {"spec": {"template": {"spec": `
	for _, c := range []struct {
		object      client.Object
		patch, want string
	}{
		{gatedJob, `{"spec": {"suspend": false}}`, ""},
		{gatedJob, `{"metadata": {"annotations": {"example.com/changed-by": "another webhook"}}}`, ""},
		{gatedJob, `{"metadata": {"annotations": {"distlock.dev/if-held": "Skip"}}}`, "neither its request nor its limits"},
		{gatedJob, `{"spec": {"parallelism": 100}}`, "neither its request nor its limits"},
		{gatedJob, `{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "1"}]}}`, "owners"},
		{otherJob, `{"spec": {"suspend": false}}`, "only Jobs that request a lock"},
		{otherJob, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "only Jobs that request a lock"},
		{lockedCron, `{}`, ""},
		{lockedCron, pods + `{"serviceAccountName": "other"}}}}}}`, "only the annotations in the templates"},
		{lockedCron, pods + `{"containers": [{"name": "main", "image": "other"}]}}}}}}`, "only the annotations in the templates"},
		{lockedCron, `{"spec": {"schedule": "* * * * *"}}`, "only the annotations in the templates"},
		{lockedCron, `{"spec": {"jobTemplate": {"spec": {"parallelism": 100}}}}`, "only the annotations in the templates"},
		{otherCron, pods + `{"serviceAccountName": "other"}}}}}}`, "DistLock changes only"},
		{otherCron, `{"metadata": {"annotations": {"distlock.dev/lock": "nightly"}}}`, "only CronJobs that request a lock"},
		{hooks, `{"webhooks": [{"name": "confined.example.com", "clientConfig": {"caBundle": "YQ=="}}]}`, ""},
		{hooks, `{"webhooks": [{"name": "confined.example.com", "clientConfig": {"url": "https://127.0.0.1/other"}}]}`, "only clientConfig.caBundle"},
		{hooks, `{"webhooks": [{"name": "confined.example.com", "failurePolicy": "Ignore"}]}`, "only clientConfig.caBundle"},
	} {
		t.Log(c.patch)
		patch := client.RawPatch(types.StrategicMergePatchType, []byte(c.patch))
		expect(t, controller.Patch(t.Context(), c.object.DeepCopyObject().(client.Object), patch, client.DryRunAll), c.want)
	}
	status := client.RawPatch(types.MergePatchType, []byte(`{"status": {"conditions": [{"type": "FailureTarget", "status": "True"}]}}`))
	expect(t, controller.Status().Patch(t.Context(), otherJob, status, client.DryRunAll), "only Jobs that request a lock")
}
