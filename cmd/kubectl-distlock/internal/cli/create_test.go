package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// busyQuota responds to each creation with a conflict.
type busyQuota struct{ client.WithWatch }

func (busyQuota) Create(context.Context, client.Object, ...client.CreateOption) error {
	return apierrors.NewConflict(corev1.Resource("resourcequotas"), "distlock", errors.New("the object has been modified"))
}

// Conflicts that do not end become a final error with a remedy.
func TestCreate_ConflictsPersist(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		began := time.Now()
		err := (&Cluster{WithWatch: busyQuota{}}).Create(t.Context(), &v1alpha1.LockClaim{})
		if !apierrors.IsConflict(err) || IsOutage(err) || !strings.Contains(err.Error(), "try again") {
			t.Errorf("got %v", err)
		}
		if took := time.Since(began); took < quotaConflictTimeout {
			t.Errorf("gave up after %s", took)
		}
	})
}
