package backend

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// search matches what the page shows, ignoring case. It matches a hidden name only if the user has clearly typed one, because
// a short text such as db is part of many UIDs.
type search struct {
	typed string
	// text is in lowercase, and has a kind in the page's spelling.
	text string
}

func newSearch(typed string) search {
	typed = strings.TrimSpace(typed)
	text := timeline.DisplayName(typed)
	if parts := inspect.WorkloadArgument.FindStringSubmatch(typed); len(parts) > 0 && parts[1] != "" {
		text = "CronJob/" + parts[2]
	}
	return search{typed: typed, text: strings.ToLower(text)}
}

func (s search) isIn(texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool {
		text = strings.ToLower(text)
		return strings.Contains(text, s.text) || strings.Contains(text, strings.ToLower(s.typed)) // a namespace can be named jobs
	})
}

// isQualified reports whether the search has a kind or a namespace.
func (s search) isQualified() bool { return strings.Contains(s.text, "/") }

// names reports whether the search is the whole name of a lock, with or without its namespace.
func (s search) names(lock types.NamespacedName) bool {
	return strings.EqualFold(s.typed, lock.Name) || strings.EqualFold(s.typed, lock.String())
}

// namesRequest reports whether the search is the whole name of a request with its kind, such as job/nightly.
func (s search) namesRequest(r inspect.Request) bool {
	return slices.ContainsFunc(spellings(r.Object, r.Namespace), func(name string) bool { return strings.EqualFold(name, s.text) })
}

func (s search) matchesLock(row diagnosis.Summary, showsNamespace bool) bool {
	u := row.Usage
	name := u.Key.Name
	if showsNamespace || s.isQualified() {
		name = u.Key.String()
	}
	isState := strings.EqualFold(s.typed, string(row.State)) // a part of it would match most locks
	if s.isIn(name) || s.matchesKey(u.Lock) || s.isIn(u.Lock.Spec.Slots...) || isState {
		return true
	}
	return len(u.Lock.Status.Holders) > 0 && s.isIn(inspect.Holders(u), inspect.FirstAttribution(u).Link)
}

// matchesKey reports whether a search is part of a per-key lock's original key, or all of a hashed one.
func (s search) matchesKey(l *v1alpha1.DistLock) bool {
	if key, encoded := protocol.OriginalKey(l.Name); encoded {
		return strings.Contains(strings.ToLower(key), strings.ToLower(s.typed))
	}
	return protocol.KeyName(protocol.ParentOf(l.Name), s.typed) == l.Name
}

func (s search) matchesRequest(r inspect.Request) bool {
	if s.isIn(r.Name, r.RunOf, r.Attribution.User, r.Attribution.DeclaredUser, r.Attribution.Link, r.HeldBack, r.Slots) {
		return true
	}
	if !r.IsListed && s.isIn(strings.TrimPrefix(r.Lock.String(), r.Namespace+"/")) { // only its requests show such a lock
		return true
	}
	return s.isQualified() && (s.typed == r.Owner || s.isIn(spellings(r.Object, r.Namespace)...) || s.isIn(spellings(r.RunOf, r.Namespace)...))
}

// spellings returns an object's display name as KIND/NAME and as KIND/NAMESPACE/NAME, which includes NAMESPACE/NAME.
func spellings(name, namespace string) []string {
	kind, rest, found := strings.Cut(name, "/")
	if !found {
		return nil
	}
	short := strings.TrimPrefix(rest, namespace+"/")
	return []string{kind + "/" + short, kind + "/" + namespace + "/" + short}
}
