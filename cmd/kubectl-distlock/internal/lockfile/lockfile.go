// Package lockfile reads an export of locks: what kubectl get distlocks prints as JSON or YAML.
//
// An import that took part of a damaged file for the whole would let finished work run again, so Read accepts a file
// only as a whole.
package lockfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// maxMiB limits the size of a file, in mebibytes.
const maxMiB = 256

// File is the content of an export.
type File struct {
	// Locks are in the order of the file. A lock's namespace is empty if the file has none for it.
	Locks []*v1alpha1.DistLock
	// Skipped counts the objects of each other kind.
	Skipped map[string]int

	hasNextPage bool // the last list so far has metadata.continue
}

// Read reads lists, single objects and JSON arrays, in UTF-8 or, with a byte order mark, UTF-16. It fails if the input is too
// large, incomplete, or has an invalid lock.
func Read(r io.Reader) (*File, error) { return read(r, maxMiB) }

func read(r io.Reader, limitMiB int) (*File, error) {
	limit := limitMiB << 20
	decoded := transform.NewReader(r, unicode.BOMOverride(transform.Nop)) // Windows PowerShell redirects output as UTF-16
	data, err := io.ReadAll(io.LimitReader(decoded, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, fmt.Errorf("is larger than %d MiB: export one namespace at a time", limitMiB)
	}
	documents, err := split(data, limitMiB)
	if err != nil {
		return nil, err
	}
	f := &File{Skipped: map[string]int{}}
	inJSON := isJSON(data)
	for _, document := range documents {
		add := f.addDocument
		if inJSON && document[0] == '[' { // a sequence in YAML would still be valid if it was cut off
			add = f.addArray
		}
		if err := add(document); err != nil {
			return nil, err
		}
	}
	if f.hasNextPage {
		return nil, errors.New("is incomplete: its last list has metadata.continue, so it is only one page of the locks")
	}
	if len(documents) > 0 && !inJSON {
		return f, checkEndOfYAML(documents[len(documents)-1], bytes.HasSuffix(data, []byte("\n")))
	}
	return f, nil
}

// header is the part of a document that tells a list from an object.
type header struct {
	metav1.TypeMeta `json:",inline"`
	Items           []json.RawMessage `json:"items"`
	Metadata        struct {
		Continue string `json:"continue"`
	} `json:"metadata"`
}

func readHeader(document json.RawMessage) (header, error) {
	var h header
	if !utilyaml.IsJSONBuffer(document) {
		return h, fmt.Errorf("has %.40s instead of a Kubernetes object", document)
	}
	if err := json.Unmarshal(document, &h); err != nil {
		return h, err
	}
	// kubectl prints the kind of a list after its items, so a truncated list lacks it.
	isCutList := h.Items != nil && !strings.HasSuffix(h.Kind, "List")
	if h.Kind == "" || isCutList {
		return h, errors.New("is incomplete: an object or a list has no valid kind")
	}
	return h, nil
}

// addArray adds each element of an array, such as the output of jq .items.
func (f *File) addArray(array json.RawMessage) error {
	var elements []json.RawMessage
	if err := json.Unmarshal(array, &elements); err != nil {
		return err
	}
	for i, element := range elements {
		if err := f.addDocument(element); err != nil {
			return fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return nil
}

func (f *File) addDocument(document json.RawMessage) error {
	h, err := readHeader(document)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(h.Kind, "List") {
		return f.addObject(h.TypeMeta, document)
	}
	f.hasNextPage = h.Metadata.Continue != ""
	for i, item := range h.Items {
		h, err := readHeader(item)
		if err == nil {
			err = f.addObject(h.TypeMeta, item)
		}
		if err != nil {
			return fmt.Errorf("items[%d]: %w", i, err)
		}
	}
	return nil
}

func (f *File) addObject(kind metav1.TypeMeta, object json.RawMessage) error {
	isOurs := kind.APIVersion == v1alpha1.GroupVersion.String()
	if isOurs && !slices.Contains([]string{"DistLock", "LockClaim", "LockHistory"}, kind.Kind) {
		return fmt.Errorf("kind: %.80q is not a kind of %s: write DistLock", kind.Kind, kind.APIVersion)
	}
	if kind.Kind != "DistLock" {
		f.Skipped[kind.Kind]++
		return nil
	}
	l, err := decodeLock(object)
	if err != nil {
		return fmt.Errorf("DistLock %.253q: %w", l.Name, err)
	}
	f.Locks = append(f.Locks, l)
	return nil
}

// checkEndOfYAML fails if the last document is an exported lock that was cut off. Unlike a list, it is then still valid.
// kubectl sorts the fields, so a lock's records precede its token, which precedes lastGranted and rules.
func checkEndOfYAML(document json.RawMessage, endsWithNewline bool) error {
	var l struct {
		metav1.PartialObjectMetadata `json:",inline"`
		Spec                         *v1alpha1.DistLockSpec  `json:"spec"`
		Status                       v1alpha1.DistLockStatus `json:"status"`
	}
	isLock := json.Unmarshal(document, &l) == nil && l.Kind == "DistLock"
	isExported := isLock && !l.CreationTimestamp.IsZero()
	isPastToken := l.Status.LastGranted != "" || l.Status.Rules != 0
	if !isExported || isPastToken {
		return nil
	}
	lacksToken := len(l.Status.Done) > 0 && l.Status.FencingToken == 0
	if l.Spec == nil || lacksToken || !endsWithNewline {
		return fmt.Errorf("is incomplete: it ends in the middle of DistLock %q", l.Name)
	}
	return nil
}
