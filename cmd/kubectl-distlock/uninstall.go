package main

import (
	"context"
	"fmt"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/doctor"
)

// refuseWhileInstalled fails while a part of DistLock is there that holds waiting Jobs back or
// starts them in their turn. The CRDs do neither: `helm uninstall` keeps them. But they decide if
// the user may not read one of the parts.
func (c *cluster) refuseWhileInstalled(ctx context.Context) error {
	unseen := false
	for _, part := range []struct {
		what, name string
		object     client.Object
	}{
		{"policy", "distlock-gate-jobs", &admissionregistrationv1.MutatingAdmissionPolicy{}},
		{"webhook", "distlock-gate", &admissionregistrationv1.MutatingWebhookConfiguration{}},
		{"policy", "distlock-guard-jobs", &admissionregistrationv1.ValidatingAdmissionPolicy{}},
	} {
		err := c.Get(ctx, client.ObjectKey{Name: part.name}, part.object)
		switch {
		case apierrors.IsNotFound(err), meta.IsNoMatchError(err):
		case apierrors.IsForbidden(err):
			unseen = true
		case err != nil:
			return err
		default:
			return stillInstalled(part.what, part.name)
		}
	}
	controllers := &appsv1.DeploymentList{}
	err := c.List(ctx, controllers, doctor.ControllerLabels)
	switch {
	case apierrors.IsForbidden(err):
		unseen = true
	case err != nil:
		return err
	case len(controllers.Items) > 0:
		return stillInstalled("controller", controllers.Items[0].Namespace+"/"+controllers.Items[0].Name)
	}
	if !unseen {
		return nil
	}
	_, err = c.RESTMapper().RESTMapping(v1alpha1.GroupVersion.WithKind("DistLock").GroupKind(), v1alpha1.GroupVersion.Version)
	if err == nil {
		return stillInstalled("CRD", "distlocks.distlock.dev")
	}
	if !meta.IsNoMatchError(err) {
		return err
	}
	c.say("cannot verify that DistLock is uninstalled: no permission to read its policies or its controller")
	return nil
}

func stillInstalled(what, name string) error {
	return exitWith(exitFailed, "--resume: DistLock is installed (the %s %s exists) and starts waiting Jobs itself: to free a lock, run kubectl distlock revoke; to uninstall, see docs/getting-started/install.md",
		what, name)
}

// resumeJobs starts all these Jobs. If one fails, it still starts the others.
func (c *cluster) resumeJobs(ctx context.Context, jobs []batchv1.Job) error {
	return forEach(c.plugin, jobs, func(j batchv1.Job) error { return c.resumeJob(ctx, &j) })
}

func (c *cluster) resumeJob(ctx context.Context, j *batchv1.Job) error {
	patch := fmt.Appendf(nil, `{"metadata": {"uid": %q}, "spec": {"suspend": false}}`, j.UID) // it fails for a later Job of that name
	err := c.Patch(ctx, j, client.RawPatch(types.MergePatchType, patch))
	if apierrors.IsNotFound(err) {
		c.say("Job %q in namespace %q is gone", j.Name, j.Namespace)
		return nil
	}
	if err != nil {
		return fmt.Errorf("starting Job %q in namespace %q: %w", j.Name, j.Namespace, err)
	}
	return c.print("job.batch/%s (namespace %s): started without a lock", j.Name, j.Namespace)
}
