package workload

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// StartupPodOf returns what one version of a pod shows about the start that followed a run of its init container.
func StartupPodOf(pod *corev1.Pod, run string) protocol.StartupPod {
	status := &pod.Status
	acquirer := slices.IndexFunc(status.InitContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Terminated != nil && strings.Contains(c.State.Terminated.Message, run)
	})
	ran := acquirer >= 0
	isReady := ran && ReadyCondition(pod).Status == corev1.ConditionTrue
	tooEarly := isReady && isReadyAtOnce(pod) && !hasLaterWork(pod, status.InitContainerStatuses[acquirer].Name)
	containers := slices.Concat(status.InitContainerStatuses, status.ContainerStatuses)
	running := slices.ContainsFunc(containers, func(c corev1.ContainerStatus) bool { return c.State.Running != nil })
	cause := StartFailureOf(pod).Cause
	return protocol.StartupPod{
		Ready:         isReady && !tooEarly,
		ReadyTooEarly: tooEarly,
		CrashLooping:  ran && cause == CrashLoop,
		Blocked:       ran && cause.blocksContainer(),
		Stopped:       IsTerminal(pod) && !running,
		Deleted:       pod.DeletionTimestamp != nil,
		GracePeriod:   time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, 0)) * time.Second,
	}
}

// isReadyAtOnce reports whether nothing but a proxy or an injected container can keep a pod from being Ready while its
// application is starting.
func isReadyAtOnce(pod *corev1.Pod) bool {
	mayProbeApplication := func(c corev1.Container) bool { return hasProbe(c) && !isProxy(c) }
	return UnprobedApplication(pod) != "" && !slices.ContainsFunc(withoutInjected(pod, pod.Spec.Containers), mayProbeApplication)
}

// hasLaterWork reports whether an init container that follows the named one can do the work that the lock protects.
func hasLaterWork(pod *corev1.Pod, acquirer string) bool {
	all := pod.Spec.InitContainers
	later := all[1+slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == acquirer }):]
	return slices.ContainsFunc(withoutInjected(pod, later), func(c corev1.Container) bool {
		return !isSidecar(pod, c.Name) && !acquiresStartupLock(c) && !preparesProxy(pod, c)
	})
}

// withoutInjected returns those of a pod's containers or init containers that admission has not added. The API server records
// who has set each field before admission, so no manager owns an injected container. Without that record, none is omitted.
func withoutInjected(pod *corev1.Pod, containers []corev1.Container) []corev1.Container {
	owned := map[string]bool{}
	for _, m := range pod.ManagedFields {
		spec := managedAt(m, "f:spec")
		for _, list := range []string{"f:containers", "f:initContainers"} {
			items, _ := spec[list].(map[string]any)
			for key, item := range items {
				fields, _ := item.(map[string]any)
				_, ownsName := fields["f:name"] // a later change of the image does not make its author the container's owner
				owned[key] = owned[key] || ownsName
			}
		}
	}
	if len(owned) == 0 {
		return containers
	}
	isInjected := func(c corev1.Container) bool { return !owned[`k:{"name":"`+c.Name+`"}`] }
	return slices.DeleteFunc(slices.Clone(containers), isInjected)
}

func acquiresStartupLock(c corev1.Container) bool {
	return slices.Contains(c.Command, "--until-ready") || slices.Contains(c.Args, "--until-ready")
}

// preparesProxy reports whether an init container is NAME-init in a pod that has a container or sidecar NAME-proxy.
func preparesProxy(pod *corev1.Pod, c corev1.Container) bool {
	mesh, isInit := strings.CutSuffix(c.Name, "-init")
	isItsProxy := func(other corev1.Container) bool { return other.Name == mesh+proxySuffix }
	return isInit && slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), isItsProxy)
}

// proxySuffix ends the name of a container that is taken for a proxy, such as that of a service mesh.
const proxySuffix = "-proxy"

func isProxy(c corev1.Container) bool { return strings.HasSuffix(c.Name, proxySuffix) }

func hasProbe(c corev1.Container) bool { return c.ReadinessProbe != nil || c.StartupProbe != nil }

// rolloutHashLabel is what Argo Rollouts sets instead of a Deployment's pod-template-hash.
const rolloutHashLabel = "rollouts-pod-template-hash"

// RevisionOf returns the revision of a pod of a protocol.Workload, and otherwise the zero value.
func RevisionOf(pod *corev1.Pod) protocol.Revision {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || owner.APIVersion != appsv1.SchemeGroupVersion.String() || len(owner.Name) > validation.DNS1123SubdomainMaxLength {
		return protocol.Revision{}
	}
	switch owner.Kind {
	case "ReplicaSet": // a Deployment or Rollout names it after itself and the hash
		kind, hash := "Deployment", pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
		if hash == "" {
			kind, hash = "Rollout", pod.Labels[rolloutHashLabel]
		}
		if name, found := strings.CutSuffix(owner.Name, "-"+hash); found {
			return protocol.Revision{Workload: protocol.Workload{Kind: kind, Namespace: pod.Namespace, Name: name}, Hash: hash}
		}
	case "StatefulSet", "DaemonSet":
		if hash := pod.Labels[appsv1.ControllerRevisionHashLabelKey]; hash != "" {
			return protocol.Revision{Workload: protocol.Workload{Kind: owner.Kind, Namespace: pod.Namespace, Name: owner.Name}, Hash: hash}
		}
	}
	return protocol.Revision{}
}

// defaultContainerAnnotation names a pod's main container for kubectl.
const defaultContainerAnnotation = "kubectl.kubernetes.io/default-container"

// UnprobedApplication returns the name of a pod's application container if the pod can be Ready as soon as that has
// started, and otherwise "". The application is kubectl's default container, or else the first that is not named like
// a proxy, since a service mesh may put its own first. It is not an injected container, unless the pod has no other.
func UnprobedApplication(pod *corev1.Pod) string {
	containers := withoutInjected(pod, pod.Spec.Containers)
	if len(containers) == 0 {
		containers = pod.Spec.Containers
	}
	if len(containers) == 0 || len(pod.Spec.ReadinessGates) > 0 {
		return ""
	}
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == pod.Annotations[defaultContainerAnnotation] })
	if i < 0 {
		i = slices.IndexFunc(containers, func(c corev1.Container) bool { return !isProxy(c) })
	}
	application := containers[max(i, 0)]
	if hasProbe(application) {
		return ""
	}
	return application.Name
}
