package request

import (
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// BoundedAttribution truncates an attribution to the limits of the schema. It omits an overlong user or link, because a prefix
// could identify a different one.
func BoundedAttribution(a v1alpha1.Attribution) v1alpha1.Attribution {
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
