package show

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// storedCluster serves objects that never change, without a control plane. It works on virtual time.
type storedCluster struct {
	client.WithWatch // nil: a reader calls only the methods below
	objects          []client.Object
	denied           []permission
}

// permission is that to read a kind in a namespace.
type permission struct{ kind, namespace string }

func kindOf(o runtime.Object) string {
	return strings.TrimSuffix(reflect.TypeOf(o).Elem().Name(), "List")
}

// allows reports whether a kind can be read in a namespace, or in all if that is empty.
func (c *storedCluster) allows(kind, namespace string) bool {
	return !slices.ContainsFunc(c.denied, func(p permission) bool {
		return p.kind == kind && (namespace == "" || p.namespace == namespace)
	})
}

func forbidden(kind string) error {
	return apierrors.NewForbidden(schema.GroupResource{Resource: kind}, "", errors.New("no role allows it"))
}

func (c *storedCluster) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	kind := kindOf(into)
	if kind == "Namespace" || !c.allows(kind, key.Namespace) {
		return forbidden(kind)
	}
	for _, o := range c.objects {
		if kindOf(o) == kind && client.ObjectKeyFromObject(o) == key {
			reflect.ValueOf(into).Elem().Set(reflect.ValueOf(o.DeepCopyObject()).Elem())
			return nil
		}
	}
	return apierrors.NewNotFound(schema.GroupResource{Resource: kind}, key.Name)
}

func (c *storedCluster) List(_ context.Context, list client.ObjectList, opts ...client.ListOption) error {
	kind, where := kindOf(list), (&client.ListOptions{}).ApplyOptions(opts)
	if !c.allows(kind, where.Namespace) {
		return forbidden(kind)
	}
	var items []runtime.Object
	for _, o := range c.objects {
		if kindOf(o) == kind && isSelected(o, where) {
			items = append(items, o.DeepCopyObject())
		}
	}
	list.SetResourceVersion("1")
	return meta.SetList(list, items)
}

func isSelected(o client.Object, where *client.ListOptions) bool {
	values := fields.Set{"metadata.name": o.GetName()}
	if pod, isPod := o.(*corev1.Pod); isPod {
		values["status.phase"] = string(pod.Status.Phase)
	}
	hasLabels := where.LabelSelector == nil || where.LabelSelector.Matches(labels.Set(o.GetLabels()))
	hasFields := where.FieldSelector == nil || where.FieldSelector.Matches(values)
	return hasLabels && hasFields && (where.Namespace == "" || where.Namespace == o.GetNamespace())
}

// Watch returns a watch that ends at its timeout.
func (*storedCluster) Watch(ctx context.Context, _ client.ObjectList, opts ...client.ListOption) (watch.Interface, error) {
	timeout := time.Duration(*(&client.ListOptions{}).ApplyOptions(opts).Raw.TimeoutSeconds) * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	w := watch.NewFake()
	context.AfterFunc(ctx, func() {
		cancel()
		w.Stop()
	})
	return w, nil
}

func (*storedCluster) Create(_ context.Context, o client.Object, _ ...client.CreateOption) error {
	return forbidden(kindOf(o))
}
