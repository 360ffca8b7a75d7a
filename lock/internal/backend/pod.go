package backend

import (
	"context"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// PodOwner decides whether the client's pod owns its claims, so that the garbage collector deletes them with the pod.
//
// The pod can be in a namespace of the same name in another cluster, such as a member of a hub. The garbage collector
// then finds no owner, and deletes each claim at once. The client usually may not read its pod, so it assumes that the
// pod is in the lock's cluster until a claim disappears. It is safe for concurrent use.
type PodOwner struct {
	backend *Backend
	pod     *v1alpha1.ObjectRef // nil unless the process has a pod in a namespace of the same name

	isKnown, isElsewhere atomic.Bool
}

func newPodOwner(b *Backend) *PodOwner {
	p := &PodOwner{backend: b, pod: b.Identity.PodIn(b.Namespace)}
	p.isKnown.Store(p.pod == nil || b.Identity.IsOwnServer(b.REST.Host))
	return p
}

// References returns the owners of a new claim.
func (p *PodOwner) References() []metav1.OwnerReference {
	if p.pod == nil || p.isElsewhere.Load() {
		return nil
	}
	return []metav1.OwnerReference{{APIVersion: p.pod.APIVersion, Kind: p.pod.Kind, Name: p.pod.Name, UID: p.pod.UID}}
}

// ClaimDisappeared concludes that the pod is in another cluster, unless the API server knows it. An administrator or
// the controller can also have deleted the claim. After an error, the next disappearance decides.
func (p *PodOwner) ClaimDisappeared(ctx context.Context) {
	if p.isKnown.Load() {
		return
	}
	isHere, err := p.backend.Requests.KnowsPod(ctx, p.pod.Name, p.pod.UID)
	if err != nil {
		return
	}
	p.isElsewhere.Store(!isHere)
	p.isKnown.Store(true)
}
