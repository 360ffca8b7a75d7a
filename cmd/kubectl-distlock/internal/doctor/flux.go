package doctor

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// The kinds with which Flux applies Jobs. It labels each Job with GROUP/name and GROUP/namespace.
var (
	kustomizationKind = schema.GroupVersionKind{Group: "kustomize.toolkit.fluxcd.io", Version: "v1", Kind: "Kustomization"}
	helmReleaseKind   = schema.GroupVersionKind{Group: "helm.toolkit.fluxcd.io", Version: "v2", Kind: "HelmRelease"}
)

// fluxSpec has the fields of both kinds that decide how Flux waits for a Job.
type fluxSpec struct {
	HealthCheckExprs []fluxReference `json:"healthCheckExprs"`

	Wait               bool            `json:"wait"`
	HealthChecks       []fluxReference `json:"healthChecks"`
	ServiceAccountName string          `json:"serviceAccountName"`
	KubeConfig         map[string]any  `json:"kubeConfig"`

	WaitStrategy fluxReference `json:"waitStrategy"`
	Install      helmAction    `json:"install"`
	Upgrade      helmAction    `json:"upgrade"`
}

type fluxReference struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

type helmAction struct {
	DisableWait        bool `json:"disableWait"`
	DisableWaitForJobs bool `json:"disableWaitForJobs"`
}

func (a helmAction) waitsForJobs() bool { return !a.DisableWait && !a.DisableWaitForJobs }

// checkFlux finds the Kustomizations and HelmReleases that take a waiting Job for a finished one. Finished Jobs count too,
// because the next version of the Job may have to wait.
func (d *doctor) checkFlux(ctx context.Context, c *Check) {
	kind := &metav1.PartialObjectMetadataList{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "JobList"}}
	jobs, err := inspect.List[client.Object](ctx, d, kind, nil, d.scope, client.HasLabels{v1alpha1.GatedLabel})
	if err != nil {
		return // the check of the Jobs' annotations has reported it
	}
	d.checkFluxKind(ctx, c, kustomizationKind, jobs, kustomizationRemedy)
	d.checkFluxKind(ctx, c, helmReleaseKind, jobs, helmReleaseRemedy)
}

// checkFluxKind warns once about each object of a kind that needs a remedy for one of its Jobs.
func (d *doctor) checkFluxKind(ctx context.Context, c *Check, kind schema.GroupVersionKind, jobs []client.Object, remedyFor func(fluxSpec, metav1.Object) remedy.Remedy) {
	byOwner := map[client.ObjectKey][]client.Object{}
	var owners []client.ObjectKey
	for _, job := range jobs {
		labels := job.GetLabels()
		owner := client.ObjectKey{Namespace: labels[kind.Group+"/namespace"], Name: labels[kind.Group+"/name"]}
		if owner.Namespace == "" || owner.Name == "" || metav1.GetControllerOfNoCopy(job) != nil {
			continue
		}
		if byOwner[owner] == nil {
			owners = append(owners, owner)
		}
		byOwner[owner] = append(byOwner[owner], job)
	}
	for _, owner := range owners {
		name := kind.Kind + " " + owner.String()
		spec, err := d.readFluxSpec(ctx, kind, owner)
		elsewhere := apierrors.IsNotFound(err) || meta.IsNoMatchError(err) // Flux can manage this cluster from another
		if elsewhere || !c.read(name, err) {
			continue
		}
		for _, job := range byOwner[owner] {
			if advice := remedyFor(spec, job); advice != "" {
				c.warnf("FluxDoesNotWait", advice.Text(), "%s counts Job %s/%s as finished while it waits for its lock", name, job.GetNamespace(), job.GetName())
				break
			}
		}
	}
}

func (d *doctor) readFluxSpec(ctx context.Context, kind schema.GroupVersionKind, key client.ObjectKey) (fluxSpec, error) {
	o := &unstructured.Unstructured{}
	o.SetGroupVersionKind(kind)
	if err := d.Get(ctx, key, o); err != nil {
		return fluxSpec{}, err
	}
	var parsed struct {
		Spec fluxSpec `json:"spec"`
	}
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &parsed)
	return parsed.Spec, err
}

func (s fluxSpec) hasJobExpressions() bool {
	return slices.Contains(s.HealthCheckExprs, fluxReference{Kind: "Job"})
}

// kustomizationRemedy returns what a Kustomization lacks to wait for a Job, or "". kustomize-controller prefers its built-in
// check to the expressions, unless it acts as another user.
func kustomizationRemedy(s fluxSpec, job metav1.Object) remedy.Remedy {
	waits := s.Wait || slices.Contains(s.HealthChecks, fluxReference{Kind: "Job", Name: job.GetName()})
	switch {
	case !waits:
		return ""
	case !s.hasJobExpressions():
		return remedy.AddFluxHealthCheck
	case s.ServiceAccountName == "" && s.KubeConfig == nil:
		return remedy.SetFluxAccount
	}
	return ""
}

// helmReleaseRemedy is like kustomizationRemedy. Helm always waits for a hook, and its legacy strategy waits for completion.
func helmReleaseRemedy(s fluxSpec, job metav1.Object) remedy.Remedy {
	isHook := job.GetAnnotations()["helm.sh/hook"] != ""
	waits := isHook || s.Install.waitsForJobs() || s.Upgrade.waitsForJobs()
	if !waits || s.WaitStrategy.Name == "legacy" || s.hasJobExpressions() {
		return ""
	}
	return remedy.AddFluxHealthCheck
}
