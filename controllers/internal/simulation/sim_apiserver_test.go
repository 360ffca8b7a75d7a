package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	jsonpatch "github.com/evanphx/json-patch/v5"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// store holds immutable objects by kind and key.
type store map[string]map[types.NamespacedName]client.Object

func kindOf(o runtime.Object) string {
	return strings.TrimSuffix(reflect.TypeOf(o).Elem().Name(), "List")
}

func clone[T runtime.Object](o T) T { return o.DeepCopyObject().(T) }

func fieldOf(o client.Object, name string) reflect.Value {
	return reflect.ValueOf(o).Elem().FieldByName(name)
}

func resourceOf(o client.Object) schema.GroupResource {
	return schema.GroupResource{Resource: kindOf(o)}
}

// change is a watch event.
type change struct {
	object  client.Object
	deleted bool
}

// apply stores a change and returns the previous version, or nil.
func (s store) apply(c change) client.Object {
	kind, key := kindOf(c.object), client.ObjectKeyFromObject(c.object)
	if s[kind] == nil {
		s[kind] = map[types.NamespacedName]client.Object{}
	}
	before := s[kind][key]
	if s[kind][key] = c.object; c.deleted {
		delete(s[kind], key)
	}
	return before
}

func (s store) get(key types.NamespacedName, like client.Object) (client.Object, error) {
	if o := s[kindOf(like)][key]; o != nil {
		return o, nil
	}
	return nil, apierrors.NewNotFound(resourceOf(like), key.Name)
}

func (s store) list(kind string, opts ...client.ListOption) (found []client.Object) {
	options := (&client.ListOptions{}).ApplyOptions(opts)
	for _, key := range slices.SortedFunc(maps.Keys(s[kind]), queue.CompareLocks) {
		o := s[kind][key]
		if (options.Namespace == "" || options.Namespace == key.Namespace) &&
			(options.LabelSelector == nil || options.LabelSelector.Matches(labels.Set(o.GetLabels()))) &&
			(options.FieldSelector == nil || options.FieldSelector.Matches(selectableFields(o))) {
			found = append(found, o)
		}
	}
	return found
}

func selectableFields(o client.Object) fields.Set {
	switch o := o.(type) {
	case *corev1.Pod:
		return fields.Set{
			"metadata.name": o.Name, "status.phase": string(o.Status.Phase),
			reconciler.StuckIndex:       strings.Join(reconciler.StuckPodOf(o), ""),
			reconciler.TerminatingIndex: strings.Join(reconciler.TerminatingPodOf(o), ""),
		}
	case *batchv1.CronJob:
		return fields.Set{metav1.ObjectNameField: o.Name, reconciler.OnceIndex: strings.Join(reconciler.OnceKeysOf(o), "")}
	case *v1alpha1.LockClaim:
		return fields.Set{"spec.lockName": o.Spec.LockName}
	case *v1alpha1.DistLock:
		return fields.Set{reconciler.SessionIndex: strings.Join(reconciler.SessionsOf(o), "")}
	}
	return nil
}

// apiServer models optimistic concurrency, preconditions, the status subresource and the
// validation of lock transitions. Each method is one atomic step and doesn't modify its argument.
type apiServer struct {
	store
	version  int64
	onChange func(actor string, c change)
}

func (a *apiServer) commit(actor string, c change) client.Object {
	a.version++
	c.object.SetResourceVersion(strconv.FormatInt(a.version, 10))
	a.apply(c)
	a.onChange(actor, c)
	return c.object
}

func (a *apiServer) create(actor string, o client.Object) (client.Object, error) {
	if _, err := a.get(client.ObjectKeyFromObject(o), o); err == nil {
		return nil, apierrors.NewAlreadyExists(resourceOf(o), o.GetName())
	}
	o = clone(o)
	o.SetUID(types.UID(fmt.Sprintf("%s%012d", uidPrefix, a.version)))
	o.SetCreationTimestamp(metav1.NewTime(time.Now().Truncate(time.Second)))
	o.SetGeneration(1)
	return a.commit(actor, change{object: o}), nil
}

const uidPrefix = "00000000-0000-4000-8000-"

var errModified = errors.New("the object has been modified")

// update replaces either the status or everything else.
func (a *apiServer) update(actor string, o client.Object, status bool) (client.Object, error) {
	before, err := a.get(client.ObjectKeyFromObject(o), o)
	if err != nil {
		return nil, err
	}
	if o.GetResourceVersion() != before.GetResourceVersion() {
		return nil, apierrors.NewConflict(resourceOf(o), o.GetName(), errModified)
	}
	next, statusFrom := clone(o), before
	if status {
		next, statusFrom = clone(before), next
	}
	if field := fieldOf(next, "Status"); field.IsValid() {
		field.Set(fieldOf(statusFrom, "Status"))
	}
	if status && equalField(before, next, "Status") || !status && equalField(before, next, "Spec") && equalField(before, next, "ObjectMeta") {
		return before, nil
	}
	if !status && !equalField(before, next, "Spec") {
		next.SetGeneration(before.GetGeneration() + 1)
	}
	if l, ok := next.(*v1alpha1.DistLock); ok {
		if err := validateLock(before.(*v1alpha1.DistLock), l); err != nil {
			return nil, invalid(err)
		}
	}
	if j, ok := next.(*batchv1.Job); ok && status {
		if err := validateJobStatus(j); err != nil {
			return nil, invalid(err)
		}
	}
	return a.commit(actor, change{object: next}), nil
}

func equalField(a, b client.Object, name string) bool {
	return equality.Semantic.DeepEqual(fieldOf(a, name).Interface(), fieldOf(b, name).Interface())
}

func validateLock(before, after *v1alpha1.DistLock) error {
	if len(before.Status.Holders) > 0 && !reflect.DeepEqual(before.Spec.Hub, after.Spec.Hub) {
		return errors.New("spec.hub changed while the lock is held")
	}
	togglesSlots := (len(before.Spec.Slots) > 0) != (len(after.Spec.Slots) > 0)
	removesRemember := before.Spec.Remember > 0 && after.Spec.Remember == 0
	if (togglesSlots || removesRemember) && slices.ContainsFunc(before.Status.Holders, func(h v1alpha1.Hold) bool { return !protocol.IsPauseHold(h) }) {
		return errors.New("spec.slots or spec.remember changed while the lock is held")
	}
	return protocol.Validate(after.Spec, before.Status, after.Status)
}

func invalid(err error) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Reason: metav1.StatusReasonInvalid, Message: err.Error()}}
}

func (a *apiServer) delete(actor string, o client.Object, opts ...client.DeleteOption) (client.Object, error) {
	before, err := a.get(client.ObjectKeyFromObject(o), o)
	if err != nil {
		return nil, err
	}
	p := (&client.DeleteOptions{}).ApplyOptions(opts).Preconditions
	if p != nil && (p.UID != nil && *p.UID != before.GetUID() || p.ResourceVersion != nil && *p.ResourceVersion != before.GetResourceVersion()) {
		return nil, apierrors.NewConflict(resourceOf(o), o.GetName(), errModified)
	}
	return a.commit(actor, change{clone(before), true}), nil
}

// patch supports JSON patches on object members, and merge patches.
func (a *apiServer) patch(actor string, o client.Object, p client.Patch, status bool) (client.Object, error) {
	before, err := a.get(client.ObjectKeyFromObject(o), o)
	if err != nil {
		return nil, err
	}
	next, data := clone(before), must(p.Data(o))
	if p.Type() == types.JSONPatchType {
		if data, err = applyJSONPatch(must(json.Marshal(before)), data); err != nil {
			return nil, invalid(err)
		}
	} else {
		data = must(jsonpatch.MergePatch(must(json.Marshal(before)), data))
	}
	reflect.ValueOf(next).Elem().SetZero()
	if err := json.Unmarshal(data, next); err != nil {
		return nil, invalid(err)
	}
	return a.update(actor, next, status)
}

func applyJSONPatch(original, patch []byte) ([]byte, error) {
	var document map[string]any
	var ops objects.JobPatch
	if err := errors.Join(json.Unmarshal(original, &document), json.Unmarshal(patch, &ops)); err != nil {
		return nil, err
	}
	for _, op := range ops {
		parent, path := document, strings.Split(op.Path, "/")
		for _, name := range path[1 : len(path)-1] {
			parent, _ = parent[name].(map[string]any)
		}
		name := strings.ReplaceAll(path[len(path)-1], "~1", "/")
		switch {
		case op.Op == "add" && parent != nil:
			parent[name] = op.Value
		case op.Op == "remove" && parent[name] != nil:
			delete(parent, name)
		case op.Op != "test" || !reflect.DeepEqual(parent[name], op.Value):
			return nil, fmt.Errorf("%s %s failed", op.Op, op.Path)
		}
	}
	return json.Marshal(document)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// latest returns the stored version of an object, or nil if it is gone. Don't modify it.
func latest[T client.Object](c *cluster, o T) T {
	stored, _ := c.store[kindOf(o)][client.ObjectKeyFromObject(o)].(T)
	return stored
}
