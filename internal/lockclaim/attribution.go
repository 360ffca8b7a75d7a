package lockclaim

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// AttributionOf returns what a claim says about its creator, cut to the limits of the schema.
func AttributionOf(c *v1alpha1.LockClaim) v1alpha1.Attribution {
	reason := c.Annotations[v1alpha1.ReasonAnnotation]
	if IsPause(c) {
		reason = PauseReason(c)
	}
	a := request.BoundedAttribution(v1alpha1.Attribution{
		User: c.Annotations[v1alpha1.UserAnnotation], DeclaredUser: c.Annotations[v1alpha1.DeclaredUserAnnotation],
		Reason: reason, Link: c.Annotations[v1alpha1.LinkAnnotation],
	})
	if end := HoldEnd(c); !end.IsZero() && end.Year() <= maxYear {
		a.EndTime = &metav1.Time{Time: end}
	}
	return a
}

// maxYear is the last year that RFC 3339 can represent.
const maxYear = 9999

// Annotate records an attribution in a new claim.
func Annotate(c *v1alpha1.LockClaim, a v1alpha1.Attribution) {
	for key, value := range map[string]string{
		v1alpha1.UserAnnotation: a.User, v1alpha1.DeclaredUserAnnotation: a.DeclaredUser, v1alpha1.ReasonAnnotation: a.Reason, v1alpha1.LinkAnnotation: a.Link,
	} {
		if value != "" {
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, key, value)
		}
	}
}
