package importer

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// step is what an import does with one lock.
type step struct {
	name     types.NamespacedName
	exported *v1alpha1.DistLock // nil for a parent or key that is not in the file
	stored   *v1alpha1.DistLock // as it was listed, or nil
	create   *v1alpha1.DistLock // what to create if it is missing, or nil
	isKey    bool               // its parent's token covers it while it is missing
	token    int64              // the least token that it must have
	isAhead  bool               // the exported token exceeds the time, which therefore does not cover later tokens
}

// plan turns a file into steps. It does no I/O.
type plan struct {
	exported  lockSet
	keys      map[types.NamespacedName][]*v1alpha1.DistLock // the exported keys of each parent
	timeToken int64
}

func newPlan(locks []*v1alpha1.DistLock, timeToken int64) plan {
	p := plan{exported: newLockSet(locks), keys: map[types.NamespacedName][]*v1alpha1.DistLock{}, timeToken: timeToken}
	for name, l := range p.exported {
		if protocol.ParentRef(l) != nil {
			p.keys[protocol.ParentKey(name)] = append(p.keys[protocol.ParentKey(name)], l)
		}
	}
	return p
}

// exportedStep returns the step for a lock in the file, without what to create.
func (p plan) exportedStep(name types.NamespacedName, stored lockSet) step {
	l := p.exported[name]
	token := protocol.TokenToImport(l, p.timeToken)
	return step{name: name, exported: l, stored: stored[name], token: token, isAhead: l.Spec.Hub == nil && token > p.timeToken}
}

// lockSteps returns the first stage: the locks that are not keys, and the parents of the file's keys.
func (p plan) lockSteps(stored lockSet) []step {
	var steps []step
	for name, l := range p.exported {
		if protocol.ParentRef(l) == nil {
			st := p.exportedStep(name, stored)
			st.create = l.DeepCopy()
			st.create.OwnerReferences = nil // the destination's garbage collector would not find them
			steps = append(steps, st)
		}
	}
	for name := range p.keys {
		if p.exported[name] == nil {
			steps = append(steps, step{name: name, stored: stored[name]})
		}
	}
	for i := range steps {
		steps[i].token = max(steps[i].token, p.tokenOfKeys(steps[i]))
	}
	return sorted(steps)
}

// tokenOfKeys returns the token that a parent needs for the keys that the import may not create.
func (p plan) tokenOfKeys(parent step) (token int64) {
	destination := cmp.Or(parent.stored, parent.create)
	isMember := destination != nil && destination.Spec.Hub != nil
	for _, key := range p.keys[parent.name] {
		staysAtHub := isMember && key.Spec.Hub != nil // the hub has its token, and a greater one would block the parent
		if !staysAtHub {
			token = max(token, protocol.TokenToImport(key, p.timeToken))
		}
	}
	return token
}

// keySteps returns the second stage, given the locks that the first has imported. orphans counts the file's keys whose
// parent is not among those.
func (p plan) keySteps(stored, imported lockSet) (steps []step, orphans int) {
	for name, l := range p.exported {
		if protocol.ParentRef(l) == nil {
			continue
		}
		parent := imported[protocol.ParentKey(name)]
		if parent == nil {
			orphans++
			continue
		}
		st := p.exportedStep(name, stored)
		st.isKey = true
		st.create = protocol.KeyToImport(l, cmp.Or(p.exported[protocol.ParentKey(name)], parent), parent)
		steps = append(steps, st)
	}
	for name, l := range stored {
		if token := p.tokenOfOtherKey(name, l, imported[protocol.ParentKey(name)]); token > 0 {
			steps = append(steps, step{name: name, stored: l, isKey: true, token: token})
		}
	}
	return sorted(steps), orphans
}

// tokenOfOtherKey returns the token for a lock in the destination that is a key of an imported parent, but is not in the
// file. The old cluster may have had that key before or after the export. It returns zero for any other lock.
func (p plan) tokenOfOtherKey(name types.NamespacedName, l, parent *v1alpha1.DistLock) int64 {
	if parent == nil || p.exported[name] != nil {
		return 0
	}
	isKey := parent.Spec.PerKey || protocol.ParentRef(l) != nil
	formerParent := cmp.Or(p.exported[protocol.ParentKey(name)], parent)
	hasParentsHub := l.Spec.Hub != nil && parent.Spec.Hub != nil && l.Spec.Hub.Name == parent.Spec.Hub.Name
	leavesHub := hasParentsHub && formerParent.Spec.Hub == nil
	staysAtHub := l.Spec.Hub != nil && !leavesHub
	if !isKey || staysAtHub {
		return 0
	}
	return protocol.TokenToImport(formerParent, p.timeToken)
}

func sorted(steps []step) []step {
	slices.SortFunc(steps, func(a, b step) int {
		return cmp.Or(cmp.Compare(a.name.Namespace, b.name.Namespace), cmp.Compare(a.name.Name, b.name.Name))
	})
	return steps
}
