package notfound

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Only the API server's 404 for a named object counts as a deletion, however the error is wrapped.
func TestNotFound_Kinds(t *testing.T) {
	jobs := schema.GroupResource{Group: "batch", Resource: "jobs"}
	fromProxy := func(code int) error {
		return apierrors.NewGenericServerResponse(code, http.MethodGet, jobs, "nightly", "page not found", 0, true)
	}
	withDetails := func(details *metav1.StatusDetails) error {
		return &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound, Details: details}}
	}
	for name, c := range map[string]struct {
		err              error
		isObject, isPath bool
	}{
		"a missing object":              {err: apierrors.NewNotFound(jobs, "nightly"), isObject: true},
		"a 404 in plain text":           {err: fromProxy(http.StatusNotFound), isPath: true},
		"a Status without details":      {err: withDetails(nil), isPath: true},
		"a Status that names no object": {err: withDetails(&metav1.StatusDetails{}), isPath: true},
		"a 502 in plain text":           {err: fromProxy(http.StatusBadGateway)},
		"a conflict":                    {err: apierrors.NewConflict(jobs, "nightly", errors.New("modified"))},
		"a network error":               {err: errors.New("connection refused")},
	} {
		for _, err := range []error{c.err, fmt.Errorf("reading: %w", c.err)} {
			if isObject, isPath := IsObject(err), IsPath(err); isObject != c.isObject || isPath != c.isPath {
				t.Errorf("%s: IsObject is %t and IsPath is %t for %v", name, isObject, isPath, err)
			}
			want := err
			if c.isObject {
				want = nil
			}
			if got := IgnoreObject(err); !errors.Is(got, want) {
				t.Errorf("%s: IgnoreObject returns %v, want %v", name, got, want)
			}
		}
	}
}

func TestNotFound_NoError(t *testing.T) {
	if IsObject(nil) || IsPath(nil) || IgnoreObject(nil) != nil {
		t.Error("success counts as a 404")
	}
}
