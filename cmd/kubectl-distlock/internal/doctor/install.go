package doctor

import (
	"cmp"
	"context"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

func (d *doctor) checkCRDs(ctx context.Context, c *Check) {
	for _, kind := range []reflect.Type{reflect.TypeFor[v1alpha1.DistLock](), reflect.TypeFor[v1alpha1.LockClaim](), reflect.TypeFor[v1alpha1.LockHistory]()} {
		mapping, err := d.RESTMapper().RESTMapping(v1alpha1.GroupVersion.WithKind(kind.Name()).GroupKind(), v1alpha1.GroupVersion.Version)
		if meta.IsNoMatchError(err) {
			c.problemf("CRDMissing", remedy.Reinstall.Text(), "The %s CRD is not installed", kind.Name())
			d.unavailable = d.unavailable || kind.Name() != "LockHistory"
			continue
		}
		if !c.read("the API groups", err) {
			d.unavailable = true
			return
		}
		crd := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}}
		if !c.read("the "+kind.Name()+" CRD", d.Get(ctx, client.ObjectKey{Name: mapping.Resource.GroupResource().String()}, crd)) {
			continue
		}
		if missing := missingFields(crd, kind); len(missing) > 0 {
			c.problemf("CRDOutdated", remedy.UpgradeCRDs.Text(), "The %s CRD is older than this plugin: it lacks %s", kind.Name(), diagnosis.Summarize(missing))
		}
	}
}

// missingFields returns the spec and status fields of a Go type that a CRD would drop.
func missingFields(crd *unstructured.Unstructured, kind reflect.Type) (missing []string) {
	versions, _, _ := unstructured.NestedSlice(crd.Object, "spec", "versions")
	for part := range kind.Fields() {
		if part.Name != "Spec" && part.Name != "Status" {
			continue
		}
		for field := range part.Type.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name != "-" && !slices.ContainsFunc(versions, func(v any) bool {
				_, found, _ := unstructured.NestedFieldNoCopy(v.(map[string]any), "schema", "openAPIV3Schema", "properties", strings.ToLower(part.Name), "properties", name)
				return found
			}) {
				missing = append(missing, strings.ToLower(part.Name)+"."+name)
			}
		}
	}
	return missing
}

func (d *doctor) checkController(ctx context.Context, c *Check) {
	var deployments appsv1.DeploymentList
	var leases coordinationv1.LeaseList
	knowsDeployments := c.read("the controller's Deployment", d.List(ctx, &deployments, ControllerLabels))
	knowsLeases := c.read("the leader election Lease", d.List(ctx, &leases, client.MatchingFields{"metadata.name": diagnosis.LeaderLease}))
	leads := slices.ContainsFunc(leases.Items, func(l coordinationv1.Lease) bool { return d.isRenewed(ctx, &l) })
	var ready, wanted int32
	if len(deployments.Items) > 0 {
		d.deployment = &deployments.Items[0]
		ready, wanted = d.deployment.Status.ReadyReplicas, ptr.Deref(d.deployment.Spec.Replicas, 1)
	}
	switch {
	case !leads && d.deployment != nil && ready == 0:
		c.problemf("ControllerDown", remedy.CheckController.Text(), "Deployment %s has 0 of %d replicas ready", client.ObjectKeyFromObject(d.deployment), wanted)
	case !leads && len(leases.Items) > 0 && mayElectLeader(d.deployment): // otherwise the Lease is left over
		c.problemf("ControllerDown", remedy.CheckController.Text(), "No replica is renewing the leader election Lease; the last renewal was %s", inspect.Relative(renewal(&leases.Items[0])))
	case !leads && d.deployment == nil && knowsDeployments && knowsLeases:
		c.problemf("ControllerMissing", remedy.ElectLeader.Text()+" "+remedy.Reinstall.Text(), "The controller has neither a Deployment nor a leader election Lease")
	case ready < wanted:
		c.warnf("ControllerDegraded", remedy.CheckController.Text(), "Deployment %s has %d of %d replicas ready", client.ObjectKeyFromObject(d.deployment), ready, wanted)
	}
	if d.deployment != nil {
		d.checkPermissions(ctx, c, d.deployment.Namespace, cmp.Or(d.deployment.Spec.Template.Spec.ServiceAccountName, "default"))
		d.checkPlacement(ctx, c)
	} else if len(leases.Items) > 0 && leases.Items[0].Namespace == v1alpha1.ControllerNamespace {
		d.checkPermissions(ctx, c, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	}
	d.checkPriorityLevel(ctx, c)
}

// leaderElectFlag matches the controller's flag --leader-elect, and its value if it has one.
var leaderElectFlag = regexp.MustCompile(`-leader-elect(?:=(\S+))?`)

// mayElectLeader reports false if the controller's Deployment, which can be nil, has leader election off.
func mayElectLeader(d *appsv1.Deployment) bool {
	if d == nil {
		return true
	}
	var words []string
	for _, c := range d.Spec.Template.Spec.Containers {
		words = slices.Concat(words, c.Command, c.Args)
	}
	flags := leaderElectFlag.FindAllStringSubmatch(strings.Join(words, " "), -1)
	if len(flags) == 0 {
		return false
	}
	elects, err := strconv.ParseBool(flags[len(flags)-1][1])
	return elects || err != nil // the flag has no value, or one from a variable
}

// checkPermissions checks the writes without which the controller's service account grants nothing.
func (d *doctor) checkPermissions(ctx context.Context, c *Check, namespace, account string) {
	for _, needed := range []authorizationv1.ResourceAttributes{
		{Verb: "update", Group: v1alpha1.GroupVersion.Group, Resource: "distlocks", Subresource: "status"},
		{Verb: "update", Group: v1alpha1.GroupVersion.Group, Resource: "lockclaims", Subresource: "status"},
		{Verb: "patch", Group: "batch", Resource: "jobs"},
	} {
		review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
			ResourceAttributes: &needed, User: "system:serviceaccount:" + namespace + ":" + account,
			Groups: []string{"system:authenticated", "system:serviceaccounts", "system:serviceaccounts:" + namespace},
		}}
		if !c.read("the controller's permissions", d.Create(ctx, review)) {
			return
		}
		if !review.Status.Allowed {
			c.problemf("ControllerForbidden", remedy.Reinstall.Text(), "RBAC does not allow ServiceAccount %s/%s to %s %s", namespace, account, needed.Verb, path.Join(needed.Resource, needed.Subresource))
			return
		}
	}
}

// ControllerLabels select the controller's Deployment.
var ControllerLabels = client.MatchingLabels{"app.kubernetes.io/name": "distlock", "app.kubernetes.io/component": "controller-manager"}

func renewal(l *coordinationv1.Lease) time.Time {
	return ptr.Deref(l.Spec.RenewTime, metav1.MicroTime{}).Time
}

// isRenewed reports whether a leader is active. A Lease that looks expired is observed for a few
// renewal periods, because the controller's clock may be behind.
func (d *doctor) isRenewed(ctx context.Context, l *coordinationv1.Lease) bool {
	if ptr.Deref(l.Spec.HolderIdentity, "") != "" && !inspect.LeaseHasExpired(l.Spec, d.Clock.Now()) {
		return true
	}
	return wait.PollUntilContextTimeout(ctx, time.Second, 5*time.Second, false, func(ctx context.Context) (bool, error) {
		current := &coordinationv1.Lease{}
		err := d.Get(ctx, client.ObjectKeyFromObject(l), current)
		return renewal(current).After(renewal(l)), err
	}) == nil
}

func (d *doctor) checkVersions(_ context.Context, c *Check) {
	if d.deployment == nil {
		c.skipf("the controller's version is unknown without its Deployment")
		return
	}
	if s := d.deployment.Status; s.UpdatedReplicas < s.Replicas {
		c.warnf("RolloutIncomplete", remedy.AwaitRollout.Text(), "%d of %d controller replicas are up to date", s.UpdatedReplicas, s.Replicas)
	}
	image, _, _ := strings.Cut(d.deployment.Spec.Template.Spec.Containers[0].Image, "@")
	tag, _, _ := strings.Cut(image[strings.LastIndexByte(image, ':')+1:], "-sha-") // make deploy appends a digest
	installed, imageErr := version.ParseSemantic(tag)
	plugin, pluginErr := version.ParseSemantic(d.Version)
	switch {
	case tag == d.Version:
	case imageErr != nil || pluginErr != nil:
		c.skipf("image %s and plugin version %s can't be compared", image, d.Version)
	case installed.Major() != plugin.Major() || installed.Minor() != plugin.Minor():
		c.warnf("VersionSkew", remedy.UpgradeOlder.Text(), "The controller is version %s, and this plugin is version %s", installed, plugin)
	}
}
