package agent

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// A starting API server's denial is an outage, which a client may retry, and not a lack of permission.
func TestRejectHold_TemporaryDenial(t *testing.T) {
	denial := apierrors.NewForbidden(schema.GroupResource{}, "a", errors.New("cannot get"))
	for want, err := range map[int]error{http.StatusForbidden: denial, http.StatusBadGateway: lockerr.Unavailable(denial)} {
		response := httptest.NewRecorder()
		rejectHold(response, err)
		if response.Code != want {
			t.Errorf("%v: got status %d, want %d", err, response.Code, want)
		}
	}
}
