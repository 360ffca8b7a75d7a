package inspect

import (
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// HolderNames returns for each holder the shortest name that matches only that holder.
func HolderNames(u *diagnosis.Usage) []string {
	holds := u.Lock.Status.Holders
	names := make([]string, len(holds))
	for i, h := range holds {
		for _, names[i] = range []string{u.Name(h.Owner, h.Ref), qualifiedName(u, h), h.Owner} {
			if !slices.ContainsFunc(holds, func(other v1alpha1.Hold) bool { return other.Owner != h.Owner && MatchesHolder(u, names[i], other) }) {
				break
			}
		}
	}
	return names
}

// MatchesHolder reports whether an argument names a holder. It accepts the person, the owner, the name that describe
// prints, and KIND/NAME.
func MatchesHolder(u *diagnosis.Usage, given string, h v1alpha1.Hold) bool {
	a := u.Attribution(h.Owner, h.Ref)
	// The name of a client is displayed as a DNS label. Many names share one, so the label alone must not select a holder.
	isClientName := given != "" && given == a.DeclaredUser && attribution.ClientLabel(given) == attribution.ClientLabel(u.Name(h.Owner, h.Ref))
	if attribution.MatchesPerson(given, a) || isClientName {
		return true
	}
	resource, name, _ := strings.Cut(given, "/")
	kind, _, _ := strings.Cut(resource, ".")
	if given == h.Owner || strings.EqualFold(given, u.Name(h.Owner, h.Ref)) {
		return true
	}
	if h.Ref == nil {
		return false
	}
	return given == h.Ref.Name || attribution.MatchesName(strings.ToLower(kind+"/"+name), strings.ToLower(qualifiedName(u, h)))
}

// qualifiedName returns KIND/NAMESPACE/NAME, or the owner of a hold without an object.
func qualifiedName(u *diagnosis.Usage, h v1alpha1.Hold) string {
	if h.Ref == nil {
		return h.Owner
	}
	return h.Ref.Kind + "/" + protocol.NamespaceOf(h.Ref, u.Key.Namespace) + "/" + h.Ref.Name
}
