package protocol

// A key follows the later changes to its parent's spec, as if someone had made the same edit to the key. Otherwise a busy
// key would keep its old limits indefinitely. This file decides what a key takes over, and when.
//
// A user can also edit or apply a key, and those settings must stay. So a key has a record of where its settings come
// from, in v1alpha1.InheritedSettingsAnnotation. The record has one entry for each group of settings: the digest of what
// the key has inherited, or a mark that the settings are its own. A digest that no longer matches reveals an edit.
//
// The API server accepts some changes only while a lock is free. Until then, the key is behind its parent. Clients read
// only the key and grant it themselves, so that is stored too, in v1alpha1.BehindParentAnnotation.

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// settingGroup is a part of a spec that a key inherits or keeps as a whole. Its value is its position in a record.
type settingGroup int

const (
	// generalSettings are all fields that have no other rule. They depend on each other, so a mix of a user's and a
	// parent's could be invalid.
	generalSettings settingGroup = iota
	namespaceSetting
	startTimeoutSetting
	settingGroups // their number
)

// groupOf returns the group of a field of the spec, by its name in JSON. It reports false for a field with its own rule.
func groupOf(field string) (settingGroup, bool) {
	switch field {
	case "hub", "minFencingToken", "perKey":
		return 0, false
	case "allowedNamespaces":
		return namespaceSetting, true
	case "startTimeoutSeconds":
		return startTimeoutSetting, true
	}
	return generalSettings, true
}

// copy returns the spec to, with the group's settings of the spec from.
func (g settingGroup) copy(to, from v1alpha1.DistLockSpec) v1alpha1.DistLockSpec {
	switch g {
	case namespaceSetting:
		to.AllowedNamespaces = from.AllowedNamespaces
	case startTimeoutSetting:
		to.StartTimeoutSeconds = from.StartTimeoutSeconds
	default:
		from.AllowedNamespaces = to.AllowedNamespaces
		from.StartTimeoutSeconds = to.StartTimeoutSeconds
		from.Hub = to.Hub
		from.MinFencingToken = to.MinFencingToken
		from.PerKey = to.PerKey
		return from
	}
	return to
}

// digest identifies the group's settings in a spec. Keys store it, so it must not change.
func (g settingGroup) digest(spec v1alpha1.DistLockSpec) string {
	sum := sha256.Sum256(g.encode(spec))
	return hex.EncodeToString(sum[:4])
}

// encode returns the group's settings in a spec as JSON.
func (g settingGroup) encode(spec v1alpha1.DistLockSpec) []byte {
	settings, _ := json.Marshal(g.copy(v1alpha1.DistLockSpec{}, spec)) //nolint:errchkjson // a spec has only numbers and names
	return settings
}

// lacksField reports whether a parent's spec has a field of the group that a key's spec does not have.
func (g settingGroup) lacksField(key, parent v1alpha1.DistLockSpec) bool {
	ofKey := membersOf(g.encode(key))
	for field := range membersOf(g.encode(parent)) {
		if ofKey[field] == nil {
			return true
		}
	}
	return false
}

// settingsRecord says where a key's settings come from. Each entry is a digest or one of the following marks.
type settingsRecord [settingGroups]string

const (
	ownSettings     = "own"     // a user has edited or applied them
	appliedSettings = "applied" // a user has applied them, and the key has yet to store ownSettings
	unknownSettings = "unknown" // they count as inherited only if they are the parent's
	copiedSettings  = "copied"  // the controller has written them, but a user may have removed one
)

// String returns the record as the value of its annotation.
func (r settingsRecord) String() string { return strings.Join(r[:], ",") }

// inheritedRecord returns the record of a key that has inherited all of a spec.
func inheritedRecord(spec v1alpha1.DistLockSpec) (r settingsRecord) {
	for g := range settingGroups {
		r[g] = g.digest(spec)
	}
	return r
}

// recordOf returns a key's record, completed with what the key's other metadata shows.
func recordOf(key *v1alpha1.DistLock) (r settingsRecord) {
	if stored := strings.Split(key.Annotations[v1alpha1.InheritedSettingsAnnotation], ","); len(stored) >= len(r) {
		copy(r[:], stored)
	} else {
		r = inferRecord(key)
	}
	for _, field := range appliedFields(key) {
		if g, grouped := groupOf(field); grouped && r[g] != ownSettings {
			r[g] = appliedSettings
		}
	}
	return r
}

// inferRecord returns the record of a key that stores none. Its field managers show which values a user has written, but
// not whether a user has removed one.
func inferRecord(key *v1alpha1.DistLock) settingsRecord {
	r := inheritedRecord(key.Spec)
	creator := slices.IndexFunc(key.ManagedFields, func(m metav1.ManagedFieldsEntry) bool {
		return slices.Contains(managedIn(m, "f:metadata"), "ownerReferences")
	})
	switch {
	case key.Generation == 1 && !wasImported(key):
		return r
	case creator < 0 || wasImported(key):
		r[generalSettings] = unknownSettings // a controller that stores no record overwrites the other groups
		return r
	}
	r[generalSettings] = copiedSettings
	for _, m := range slices.Delete(slices.Clone(key.ManagedFields), creator, creator+1) {
		for _, field := range managedIn(m, "f:spec") {
			if g, grouped := groupOf(field); grouped {
				r[g] = unknownSettings
			}
		}
	}
	return r
}

// pluginManager is the field manager of the kubectl plugin.
const pluginManager = "kubectl-distlock"

func wasImported(key *v1alpha1.DistLock) bool {
	return slices.ContainsFunc(key.ManagedFields, func(m metav1.ManagedFieldsEntry) bool {
		return m.Manager == pluginManager && m.Subresource == ""
	})
}

// lastAppliedAnnotation has the manifest of a client-side apply.
const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration"

// appliedFields returns the fields of the spec that a manifest has set. An apply of the inherited values changes no digest.
func appliedFields(key *v1alpha1.DistLock) []string {
	fields := namesIn([]byte(key.Annotations[lastAppliedAnnotation]), "spec")
	for _, m := range key.ManagedFields {
		if m.Operation == metav1.ManagedFieldsOperationApply {
			fields = append(fields, managedIn(m, "f:spec")...)
		}
	}
	return fields
}

// managedIn returns the fields that a manager has in one part of an object, such as f:spec.
func managedIn(m metav1.ManagedFieldsEntry, part string) (fields []string) {
	managed, err := json.Marshal(m.FieldsV1) // the oldest supported apimachinery lacks GetRawBytes
	if err != nil {
		return nil
	}
	for _, name := range namesIn(managed, part) {
		if field, isField := strings.CutPrefix(name, "f:"); isField {
			fields = append(fields, field)
		}
	}
	return fields
}

// namesIn returns the names in one member of a JSON object, or nil if that member is not an object.
func namesIn(object []byte, member string) []string {
	return slices.Collect(maps.Keys(membersOf(membersOf(object)[member])))
}

// membersOf returns the members of a JSON object, or nil for anything else.
func membersOf(object []byte) (members map[string]json.RawMessage) {
	if len(object) == 0 || json.Unmarshal(object, &members) != nil {
		return nil
	}
	return members
}

// CompactRecord returns the value of v1alpha1.InheritedSettingsAnnotation with which FollowParent needs neither a lock's
// managed fields nor its applied manifest. It returns "" if the lock needs no such annotation, like most keys.
func CompactRecord(l *v1alpha1.DistLock) string {
	if ParentRef(l) == nil {
		return ""
	}
	r := recordOf(l)
	if l.Generation == 1 && r == inheritedRecord(l.Spec) {
		return ""
	}
	return r.String()
}

// originsOf returns a key's record with each group judged as the key's own or as inherited, and with the parent's digests.
// Settings that have changed to those of the parent still count as inherited, regardless of which writer has copied them.
func originsOf(key, parent *v1alpha1.DistLock) settingsRecord {
	r := recordOf(key)
	for g := range settingGroups {
		current, inherited := g.digest(key.Spec), g.digest(parent.Spec)
		isClaimed := r[g] == ownSettings || r[g] == appliedSettings
		wasEdited := r[g] != current && current != inherited
		if r[g] == copiedSettings {
			wasEdited = g.lacksField(key.Spec, parent.Spec)
		}
		r[g] = inherited
		if isClaimed || wasEdited {
			r[g] = ownSettings
		}
	}
	if hasOwnHub(key, parent) { // the parent's settings may be invalid with it
		r[generalSettings] = ownSettings
	}
	return r
}

// inheritsHub reports whether a key has no hub that a user has set.
func inheritsHub(key *v1alpha1.DistLock) bool {
	return key.Spec.Hub == nil || key.Generation == 1 || key.Annotations[v1alpha1.InheritedHubAnnotation] == key.Spec.Hub.Name
}

func hasOwnHub(key, parent *v1alpha1.DistLock) bool {
	return !inheritsHub(key) && !equality.Semantic.DeepEqual(key.Spec.Hub, parent.Spec.Hub)
}

// FollowParent returns the next version of a key, or nil if it needs no update or belongs to another parent. That version
// has the parent's settings, except for those that are the key's own. If they can't be stored until the key is free, it is
// marked as behind its parent instead.
func FollowParent(key, parent *v1alpha1.DistLock) *v1alpha1.DistLock {
	if owner := ParentRef(key); owner == nil || owner.UID != parent.UID {
		return nil
	}
	next := inherit(key, parent)
	if mustBeFree(key, next.Spec) {
		next = key.DeepCopy()
		setAnnotation(next, v1alpha1.InheritedSettingsAnnotation, recordWhileBehind(key, parent).String())
		setAnnotation(next, v1alpha1.BehindParentAnnotation, "true")
	}
	sameRecord := next.Annotations[v1alpha1.InheritedSettingsAnnotation] == recordOf(key).String()
	sameMark := IsMarkedBehind(next) == IsMarkedBehind(key)
	if sameRecord && sameMark && equality.Semantic.DeepEqual(next.Spec, key.Spec) {
		return nil
	}
	return next
}

// recordWhileBehind returns the record of a key that keeps its spec for now. Its digests reveal an edit in the meantime.
func recordWhileBehind(key, parent *v1alpha1.DistLock) settingsRecord {
	r := inheritedRecord(key.Spec)
	for g, origin := range originsOf(key, parent) {
		if origin == ownSettings {
			r[g] = ownSettings
		}
	}
	return r
}

// IsBehindParent reports whether a key lacks a setting that it must inherit.
func IsBehindParent(key, parent *v1alpha1.DistLock) bool {
	if owner := ParentRef(key); owner == nil || owner.UID != parent.UID {
		return false
	}
	return !equality.Semantic.DeepEqual(inherit(key, parent).Spec, key.Spec)
}

// IsMarkedBehind reports whether the controller has stored in a key that it must be free to follow its parent.
func IsMarkedBehind(l *v1alpha1.DistLock) bool {
	return l.Annotations[v1alpha1.BehindParentAnnotation] != "" && ParentRef(l) != nil
}

// inherit returns a copy of a key with the settings that it takes from a parent, whether or not the key is free.
func inherit(key, parent *v1alpha1.DistLock) *v1alpha1.DistLock {
	next, from := key.DeepCopy(), *parent.Spec.DeepCopy()
	origins := originsOf(key, parent)
	for g := range settingGroups {
		if origins[g] != ownSettings {
			next.Spec = g.copy(next.Spec, from)
		}
	}
	if origins[generalSettings] != ownSettings {
		next.Spec.MinFencingToken = max(next.Spec.MinFencingToken, from.MinFencingToken)
	}
	if inheritsHub(key) && !equality.Semantic.DeepEqual(key.Spec.Hub, from.Hub) {
		next.Spec = movedWithParent(next.Spec, from)
		if fresh := LockForKey(parent, key.Name); fresh != nil {
			next.Spec.MinFencingToken = max(next.Spec.MinFencingToken, fresh.Spec.MinFencingToken)
		}
	}
	inheritedHub := ""
	if inheritsHub(key) && from.Hub != nil {
		inheritedHub = from.Hub.Name
	}
	setAnnotation(next, v1alpha1.InheritedHubAnnotation, inheritedHub)
	setAnnotation(next, v1alpha1.InheritedSettingsAnnotation, origins.String())
	setAnnotation(next, v1alpha1.BehindParentAnnotation, "")
	return next
}

// movedWithParent returns a key's spec with its parent's hub. Even a key with its own settings moves, or two locks would
// protect the same key. Slots and run-once records belong to the cluster that grants the lock, so they move too.
func movedWithParent(key, parent v1alpha1.DistLockSpec) v1alpha1.DistLockSpec {
	key.Hub = parent.Hub
	key.Slots = parent.Slots
	key.Remember = parent.Remember
	if len(key.Slots) > 0 {
		key.Capacity = nil
	}
	return key
}

// mustBeFree reports whether the holders of a lock keep the API server from accepting another spec. It mirrors the CRD's rules.
func mustBeFree(l *v1alpha1.DistLock, next v1alpha1.DistLockSpec) bool {
	holders := l.Status.Holders
	if len(holders) == 0 {
		return false
	}
	changesHub := !equality.Semantic.DeepEqual(l.Spec.Hub, next.Hub)
	togglesSlots := (len(l.Spec.Slots) > 0) != (len(next.Slots) > 0)
	removesRemember := l.Spec.Remember > 0 && next.Remember == 0
	isPaused := len(holders) == 1 && IsPauseHold(holders[0])
	return changesHub || ((togglesSlots || removesRemember) && !isPaused)
}

// InheritanceAnnotations are the annotations of a key that FollowParent can change.
var InheritanceAnnotations = []string{v1alpha1.InheritedHubAnnotation, v1alpha1.InheritedSettingsAnnotation, v1alpha1.BehindParentAnnotation}

// setAnnotation sets an annotation of a lock, or removes it if the value is empty.
func setAnnotation(l *v1alpha1.DistLock, name, value string) {
	delete(l.Annotations, name)
	if value != "" {
		metav1.SetMetaDataAnnotation(&l.ObjectMeta, name, value)
	}
}
