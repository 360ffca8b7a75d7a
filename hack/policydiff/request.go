package policydiff

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

// namespace is that of every request.
const namespace = "shop"

// object is a Kubernetes object, or a part of one, as decoded JSON.
type object = map[string]any

// request is all that a policy can know about a write. A creation has no old object, and a deletion has no object.
type request struct {
	Object       object `json:"object,omitempty"`
	OldObject    object `json:"oldObject,omitempty"`
	SubResource  string `json:"subResource,omitempty"`
	User         string `json:"user,omitempty"`
	FieldManager string `json:"fieldManager,omitempty"`
	// PodUID identifies the pod whose service account token the request has.
	PodUID string `json:"podUID,omitempty"`
	// Authorized is the answer to each question that a policy asks the authorizer.
	Authorized bool `json:"authorized,omitempty"`
	// Conditional means that a deletion has a resourceVersion as its precondition.
	Conditional          bool `json:"conditional,omitempty"`
	NamespaceTerminating bool `json:"namespaceTerminating,omitempty"`
}

func (r request) deepCopy() request {
	r.Object = runtime.DeepCopyJSON(r.Object)
	r.OldObject = runtime.DeepCopyJSON(r.OldObject)
	return r
}

func (r request) operation() admission.Operation {
	switch {
	case r.OldObject == nil:
		return admission.Create
	case r.Object == nil:
		return admission.Delete
	}
	return admission.Update
}

// subject returns the object that is written or deleted.
func (r request) subject() *unstructured.Unstructured {
	if r.Object == nil {
		return &unstructured.Unstructured{Object: r.OldObject}
	}
	return &unstructured.Unstructured{Object: r.Object}
}

func (r request) kind() schema.GroupVersionKind { return r.subject().GroupVersionKind() }

func (r request) resource() schema.GroupVersionResource {
	kind := r.kind()
	return kind.GroupVersion().WithResource(strings.ToLower(kind.Kind) + "s")
}

func (r request) attributes() *admission.VersionedAttributes {
	attributes := &admission.VersionedAttributes{VersionedKind: r.kind()}
	var written, old runtime.Object
	if r.Object != nil {
		written = &unstructured.Unstructured{Object: r.Object}
		attributes.VersionedObject.Set(written)
	}
	if r.OldObject != nil {
		old = &unstructured.Unstructured{Object: r.OldObject}
		attributes.VersionedOldObject.Set(old)
	}
	author := &user.DefaultInfo{Name: r.User}
	if r.PodUID != "" {
		author.Extra = map[string][]string{serviceaccount.PodUIDKey: {r.PodUID}}
	}
	attributes.Attributes = admission.NewAttributesRecord(written, old, r.kind(), namespace, r.subject().GetName(), r.resource(),
		r.SubResource, r.operation(), r.options(), false, author)
	return attributes
}

func (r request) options() runtime.Object {
	switch {
	case r.operation() == admission.Create:
		return &metav1.CreateOptions{FieldManager: r.FieldManager}
	case r.operation() == admission.Update:
		return &metav1.UpdateOptions{FieldManager: r.FieldManager}
	case r.Conditional:
		return metav1.NewRVDeletionPrecondition("1")
	}
	return &metav1.DeleteOptions{}
}

func (r request) authorizer() authorizer.AuthorizerFunc {
	return func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
		if r.Authorized {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionDeny, "", nil
	}
}

func (r request) namespaceObject() *corev1.Namespace {
	n := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	if r.NamespaceTerminating {
		n.DeletionTimestamp = new(metav1.Unix(1, 0))
	}
	return n
}
