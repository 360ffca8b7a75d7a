package lockclaim

import (
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// AnnotateWaited records in a new claim how long its request has already waited, in whole seconds.
func AnnotateWaited(c *v1alpha1.LockClaim, waited time.Duration) {
	metav1.SetMetaDataAnnotation(&c.ObjectMeta, v1alpha1.WaitedAnnotation, strconv.Itoa(int(waited/time.Second)))
}

// Waited returns how long a claim's request had waited before the claim was created, or zero if that is unknown.
func Waited(c *v1alpha1.LockClaim) time.Duration {
	seconds, err := strconv.ParseInt(c.Annotations[v1alpha1.WaitedAnnotation], 10, 32)
	if err != nil {
		return 0
	}
	return time.Duration(max(seconds, 0)) * time.Second
}

// Arrival returns when a claim's request began to wait, by the API server's clock. No decision depends on it.
func Arrival(c *v1alpha1.LockClaim) time.Time { return c.CreationTimestamp.Add(-Waited(c)) }
