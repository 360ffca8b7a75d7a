package diagnosis

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// DetachedKeyDiffers is the reason of a warning about a key without an owner, whose hub or allowed namespaces are not its parent's.
const DetachedKeyDiffers = "DetachedKeyDiffers"

// DetachedKeyWarnings returns a warning for each setting in which a key without an owner differs from its parent, and which
// decides who shares that key. A move to a hub or the removal of a namespace leaves such a key behind.
func (all Usages) DetachedKeyWarnings(u *Usage) (warnings []Problem) {
	parent := all[protocol.ParentKey(u.Key)]
	if parent == nil || parent.Lock == nil || !protocol.IsDetachedKey(u.Lock, parent.Lock) {
		return nil
	}
	warn := func(field, ofKey, ofParent, effect string) {
		message := fmt.Sprintf("DistLock %s does not follow its parent, and its %s is %s instead of %s, so %s", u.Key, field, ofKey, ofParent, effect)
		warnings = append(warnings, Problem{DetachedKeyDiffers, message, remedy.AlignKey.Text()})
	}
	own := u.Lock.Spec
	inherited := parent.Lock.Spec
	if !equality.Semantic.DeepEqual(own.Hub, inherited.Hub) {
		warn("spec.hub", hubText(own.Hub), hubText(inherited.Hub), "it can overlap with holders in other clusters")
	}
	if !sets.New(own.AllowedNamespaces...).Equal(sets.New(inherited.AllowedNamespaces...)) {
		warn("spec.allowedNamespaces", namespacesText(own.AllowedNamespaces), namespacesText(inherited.AllowedNamespaces), "it admits different namespaces")
	}
	return warnings
}

func hubText(hub *v1alpha1.Hub) string {
	switch {
	case hub == nil:
		return "unset"
	case hub.LostAfterSeconds == nil:
		return hub.Name
	}
	return fmt.Sprintf("%s (lostAfterSeconds: %d)", hub.Name, *hub.LostAfterSeconds)
}

func namespacesText(names []string) string {
	return "[" + strings.Join(names, ", ") + "]"
}
