package doctor

import (
	"context"
	"slices"
	"strings"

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
	Rollback     helmAction    `json:"rollback"`
	Uninstall    helmAction    `json:"uninstall"`
}

type fluxReference struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

type helmAction struct {
	DisableWait        bool `json:"disableWait"`
	DisableWaitForJobs bool `json:"disableWaitForJobs"`
}

func (a helmAction) ignoresJobs() bool { return a.DisableWait || a.DisableWaitForJobs }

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

// helmReleaseRemedy is like kustomizationRemedy. Helm's legacy strategy waits for a Job's completion, but an action with
// disableWait does not use that strategy, although it still waits for its hooks. Flux ignores the expressions when it
// deletes a release.
func helmReleaseRemedy(s fluxSpec, job metav1.Object) remedy.Remedy {
	lacksLegacyWait := func(a helmAction) bool { return s.WaitStrategy.Name != "legacy" || a.DisableWait }
	hooks := job.GetAnnotations()["helm.sh/hook"]
	switch {
	case strings.Contains(hooks, "-delete") && lacksLegacyWait(s.Uninstall):
		return remedy.SetFluxLegacyWait
	case slices.ContainsFunc(s.actionsWaitingFor(hooks), lacksLegacyWait) && !s.hasJobExpressions():
		return remedy.AddFluxHealthCheck
	}
	return ""
}

// actionsWaitingFor returns the actions of a HelmRelease that wait for a Job, except the uninstallation. hooks is the Job's
// list of hooks, such as "pre-install,pre-upgrade", and is empty for an ordinary Job.
func (s fluxSpec) actionsWaitingFor(hooks string) (actions []helmAction) {
	if hooks == "" {
		return slices.DeleteFunc([]helmAction{s.Install, s.Upgrade}, helmAction.ignoresJobs)
	}
	byName := map[string]helmAction{"install": s.Install, "upgrade": s.Upgrade, "rollback": s.Rollback, "test": {}}
	for name, action := range byName {
		if strings.Contains(hooks, name) {
			actions = append(actions, action)
		}
	}
	return actions
}
