package transport

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// A denial that follows a silent connection can be from a starting API server, although it arrives on a new connection.
func TestRotating_DenialAfterReplace(t *testing.T) {
	endpoint, err := NewEndpoint(&rest.Config{Host: "https://127.0.0.1", Transport: selectiveServer{}}, "shop")
	if err != nil {
		t.Fatal(err)
	}
	r, err := NewRotating(t.Context(), endpoint)
	if err != nil {
		t.Fatal(err)
	}
	denial := apierrors.NewForbidden(schema.GroupResource{Resource: locks}, "ledger", errors.New(`User "app" cannot get resource "distlocks"`))
	for _, wantOutage := range []bool{false, true} {
		conn, done := r.Reserve()
		done()
		if err := conn.translate(t.Context(), denial); errors.Is(err, lockerr.ErrUnavailable) != wantOutage {
			t.Errorf("got %v, want an outage: %t", err, wantOutage)
		}
		r.Replace(conn)
	}
}
