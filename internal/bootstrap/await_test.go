package bootstrap

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A replica waits through any outage, but only briefly through rejections.
func TestPersist_EachFailure(t *testing.T) {
	ctrl.SetLogger(logr.Discard())
	const longestDelay = 5 * time.Second
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	unauthorized := apierrors.NewUnauthorized("no")
	missingCRD := findCRDs(meta.NewDefaultRESTMapper(nil))
	type period struct {
		until time.Duration
		err   error
	}
	for name, c := range map[string]struct {
		periods []period
		want    error
		after   time.Duration
	}{
		"an outage":       {periods: []period{{until: time.Hour, err: syscall.ECONNREFUSED}}, after: time.Hour},
		"server errors":   {periods: []period{{until: time.Hour, err: apierrors.NewServiceUnavailable("no")}}, after: time.Hour},
		"no permission":   {periods: []period{{until: time.Hour, err: forbidden}}, want: forbidden, after: rejectionTimeout},
		"a revoked token": {periods: []period{{until: time.Hour, err: unauthorized}}, want: unauthorized, after: rejectionTimeout},
		"no CRDs":         {periods: []period{{until: time.Hour, err: missingCRD}}, want: missingCRD, after: rejectionTimeout},
		"another account": {periods: []period{{until: time.Hour, err: errWrongAccount}}, want: errWrongAccount},
		"two restarts": {after: 80 * time.Second, periods: []period{
			{until: 20 * time.Second, err: forbidden}, {until: time.Minute, err: syscall.ECONNREFUSED}, {until: 80 * time.Second, err: missingCRD},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				began := time.Now()
				err := persist(t.Context(), func(context.Context) error {
					for _, p := range c.periods {
						if time.Since(began) < p.until {
							return p.err
						}
					}
					return nil
				})
				if took := time.Since(began); !errors.Is(err, c.want) || took < c.after || took > c.after+longestDelay {
					t.Errorf("got %v after %s, want %v after %s", err, took, c.want, c.after)
				}
			})
		})
	}
}
