package protocol

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// JobOwner returns the owner name of a Job, in a hold and in the queue.
func JobOwner(name string, uid types.UID) string { return "job/" + name + "/" + string(uid) }

// JobRef returns a reference to a Job.
func JobRef(name string, uid types.UID) *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: "batch/v1", Kind: "Job", Name: name, UID: uid}
}
