package transport

import (
	stdjson "encoding/json"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// This file keeps the client from erasing the fields that a later release stores. Each write replaces a lock's whole status,
// and decoding into this version's Go types drops the fields that they lack. So every decoded lock also carries its status as
// raw JSON, and each status update copies the "unknown" fields from there into the new status. An entry of a list, such as a
// hold, keeps its unknown fields for as long as it survives.

// storedStatusKey is the annotation in which a decoded lock carries its status as JSON, including the
// fields of later versions. It exists only in memory: it is not a valid key, and writes omit annotations.
const storedStatusKey = "stored status"

// retainingSerializer makes every decoded lock carry its stored status.
type retainingSerializer struct{ runtime.NegotiatedSerializer }

// DecoderToVersion implements runtime.NegotiatedSerializer.
func (s retainingSerializer) DecoderToVersion(d runtime.Decoder, version runtime.GroupVersioner) runtime.Decoder {
	return retainingDecoder{s.NegotiatedSerializer.DecoderToVersion(d, version)}
}

type retainingDecoder struct{ runtime.Decoder }

// storedObject is a lock or a list of locks.
type storedObject struct {
	Status stdjson.RawMessage `json:"status"`
	Items  []storedObject     `json:"items"`
}

// Decode implements runtime.Decoder.
func (d retainingDecoder) Decode(data []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	object, kind, err := d.Decoder.Decode(data, defaults, into)
	if err != nil {
		return object, kind, err
	}
	var stored storedObject
	switch decoded := object.(type) {
	case *v1alpha1.DistLock:
		err = json.Unmarshal(data, &stored)
		stored.attachTo(decoded)
	case *v1alpha1.DistLockList:
		err = json.Unmarshal(data, &stored)
		for i, item := range stored.Items {
			item.attachTo(&decoded.Items[i])
		}
	}
	return object, kind, err
}

func (s storedObject) attachTo(lock *v1alpha1.DistLock) {
	metav1.SetMetaDataAnnotation(&lock.ObjectMeta, storedStatusKey, string(s.Status))
}

// encodeUpdate returns the body of a write that replaces the status of read. It keeps the unknown fields
// of the status and of its surviving entries. Only the controller prunes them.
func encodeUpdate(read *v1alpha1.DistLock, status v1alpha1.DistLockStatus) ([]byte, error) {
	body, err := json.Marshal(&v1alpha1.DistLock{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock"},
		ObjectMeta: metav1.ObjectMeta{Namespace: read.Namespace, Name: read.Name, UID: read.UID, ResourceVersion: read.ResourceVersion},
		Spec:       read.Spec,
		Status:     status,
	})
	stored := read.Annotations[storedStatusKey]
	if err != nil || stored == "" || isFullyKnown(stored) {
		return body, err
	}
	var before, next map[string]any
	if err := json.Unmarshal([]byte(stored), &before); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, &next); err != nil {
		return nil, err
	}
	copyUnknown(before, next["status"].(map[string]any), reflect.TypeFor[v1alpha1.DistLockStatus]())
	return json.Marshal(next)
}

func isFullyKnown(status string) bool {
	type strict v1alpha1.DistLockStatus // without its lenient UnmarshalJSON
	decoder := stdjson.NewDecoder(strings.NewReader(status))
	decoder.DisallowUnknownFields()
	return decoder.Decode(&strict{}) == nil
}

// copyUnknown copies the fields that a Go type lacks from one JSON object to its next version.
func copyUnknown(before, next map[string]any, t reflect.Type) {
	known := fieldTypes(t)
	for name, value := range before {
		if known[name] == nil {
			next[name] = value
			continue
		}
		survivors := entriesOf(next[name])
		for id, entry := range entriesOf(value) {
			if survivor := survivors[id]; survivor != nil {
				copyUnknown(entry, survivor, known[name])
			}
		}
	}
}

// fieldTypes returns the fields of a struct, or of the struct behind a pointer or slice, by JSON name.
func fieldTypes(t reflect.Type) map[string]reflect.Type {
	for t.Kind() != reflect.Struct {
		t = t.Elem()
	}
	types := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		types[name] = field.Type
	}
	return types
}

// entryID identifies an entry of the status across writes. Each kind of entry has some of these fields.
type entryID struct {
	owner, name string
	token       int64
}

// entriesOf returns the objects in a JSON value, which is a list or a single item.
func entriesOf(value any) map[entryID]map[string]any {
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	entries := map[entryID]map[string]any{}
	for _, item := range items {
		entry, ok := item.(map[string]any)
		if !ok {
			continue
		}
		var id entryID
		id.owner, _ = entry["owner"].(string)
		id.name, _ = entry["name"].(string)
		id.token, _ = entry["fencingToken"].(int64)
		entries[id] = entry
	}
	return entries
}
