package protocol

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Attributions are stored in their own field. Older clients drop unknown fields, and distlock-guard-holds would reject
// that as a change to another owner's hold.

// AttributionIn returns the stored attribution of an owner's hold, or the zero value.
func AttributionIn(status v1alpha1.DistLockStatus, owner string) v1alpha1.Attribution {
	if i := slices.IndexFunc(status.Attributions, func(a v1alpha1.HoldAttribution) bool { return a.Owner == owner }); i >= 0 {
		return status.Attributions[i].Attribution
	}
	return v1alpha1.Attribution{}
}

// AttributionOf returns what a claim says about its creator, cut to the limits of the schema.
func AttributionOf(c *v1alpha1.LockClaim) v1alpha1.Attribution {
	a := Bounded(v1alpha1.Attribution{
		User: c.Annotations[v1alpha1.UserAnnotation], DeclaredUser: c.Annotations[v1alpha1.DeclaredUserAnnotation],
		Reason: c.Annotations[v1alpha1.ReasonAnnotation], Link: c.Annotations[v1alpha1.LinkAnnotation],
	})
	if end := HoldEnd(c); !end.IsZero() && end.Year() <= maxYear {
		a.EndTime = &metav1.Time{Time: end}
	}
	return a
}

// maxYear is the last year that RFC 3339 can represent.
const maxYear = 9999

// Bounded truncates an attribution to the limits of the schema. It omits an overlong user or link, because a prefix
// could identify a different one.
func Bounded(a v1alpha1.Attribution) v1alpha1.Attribution {
	a.DeclaredUser = cut(a.DeclaredUser, v1alpha1.MaxDeclaredUser)
	a.Reason = cut(a.Reason, v1alpha1.MaxReason)
	if cut(a.User, v1alpha1.MaxUser) != a.User {
		a.User = ""
	}
	if cut(a.Link, v1alpha1.MaxLink) != a.Link {
		a.Link = ""
	}
	return a
}

func cut(text string, characters int) string {
	if len(text) <= characters {
		return text
	}
	return fmt.Sprintf("%.*s", characters, text)
}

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

// Attribute stores the attributions of the given owners' holds, keeps those of the other holds, and removes the
// rest. It omits holds from other namespaces, and those beyond v1alpha1.MaxAttributions.
func (s State) Attribute(byOwner map[string]v1alpha1.Attribution) State {
	var all []v1alpha1.HoldAttribution
	for _, h := range s.Status.Holders {
		a, given := byOwner[h.Owner]
		if !given {
			a = AttributionIn(s.Status, h.Owner)
		}
		inOwnNamespace := h.Ref == nil || NamespaceOf(h.Ref, "") == ""
		if a != (v1alpha1.Attribution{}) && len(all) < v1alpha1.MaxAttributions && inOwnNamespace {
			all = append(all, v1alpha1.HoldAttribution{Owner: h.Owner, Attribution: a})
		}
	}
	if len(all)+len(s.Status.Attributions) == 0 || equality.Semantic.DeepEqual(all, s.Status.Attributions) {
		return s
	}
	next := s.clone()
	next.Status.Attributions = all
	return next
}
