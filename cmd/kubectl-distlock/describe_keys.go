package main

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// differingKeys returns the warning about a key that differs from its parent, or about all such keys of a parent.
func differingKeys(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock) []diagnosis.Problem {
	if owner := protocol.ParentRef(l); owner != nil {
		parent, err := c.Lock(ctx, owner.Name)
		if err != nil { // the parent was deleted, or the user may read only the key
			return nil
		}
		return diagnosis.DifferingKeys(parent, []*v1alpha1.DistLock{l})
	}
	if !l.Spec.PerKey {
		return nil
	}
	differs := func(o metav1.Object) bool {
		return len(diagnosis.DifferingKeys(l, []*v1alpha1.DistLock{o.(*v1alpha1.DistLock)})) > 0
	}
	keys, _ := inspect.List[*v1alpha1.DistLock](ctx, c, &v1alpha1.DistLockList{}, differs, client.InNamespace(l.Namespace)) // busyKeys shows the error
	return diagnosis.DifferingKeys(l, keys)
}
