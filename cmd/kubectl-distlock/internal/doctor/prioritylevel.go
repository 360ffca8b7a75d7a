package doctor

import (
	"context"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/remedy"
)

// priorityLevel is the name of the optional priority level, and of the FlowSchema that assigns requests to it.
const priorityLevel = "distlock"

// checkPriorityLevel advises installing the priority level. The level is optional, so a failed request is neither a
// problem nor an incomplete check.
func (d *doctor) checkPriorityLevel(ctx context.Context, c *Check) {
	for _, kind := range []string{"PriorityLevelConfiguration", "FlowSchema"} {
		object := &unstructured.Unstructured{}
		object.SetGroupVersionKind(flowcontrolv1.SchemeGroupVersion.WithKind(kind))
		err := d.Get(ctx, client.ObjectKey{Name: priorityLevel}, object)
		if apierrors.IsNotFound(err) {
			c.warnf("PriorityLevelMissing", remedy.AddPriorityLevel.Text(),
				"The optional %s %s is not installed, so a flood of other API requests can stop applications that hold a lock", kind, priorityLevel)
			return
		}
	}
}
