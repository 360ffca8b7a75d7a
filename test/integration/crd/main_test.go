// Package crd compares the rules in internal/protocol with those in the schema of a
// DistLock, which a real API server enforces. They must forbid the same writes for the same
// reasons, and allow everything that the protocol does. The table has small and large
// tokens. The tokens of random writes are resourceVersions, which are far above 2^53 on
// this control plane.
package crd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

// admin writes as an administrator, so only the schema can reject a write.
var admin client.Client

func TestMain(m *testing.M) {
	os.Exit(env.MainOnAPIServer(m, cluster.Nanoseconds, func(config *rest.Config) (err error) {
		config.QPS = -1
		admin, err = client.New(config, client.Options{Scheme: env.Scheme()})
		return err
	}))
}

var locks atomic.Int64

// newLock creates a lock for a test.
func newLock(ctx context.Context, spec v1alpha1.DistLockSpec) (*v1alpha1.DistLock, error) {
	l := &v1alpha1.DistLock{Spec: spec}
	l.Namespace, l.Name = metav1.NamespaceDefault, fmt.Sprintf("lock-%d-%d", os.Getpid(), locks.Add(1))
	return l, admin.Create(ctx, l)
}

// write replaces l's status, and updates l on success. Otherwise it returns the rules that the write violates.
func write(ctx context.Context, l *v1alpha1.DistLock, st v1alpha1.DistLockStatus, options ...client.SubResourceUpdateOption) ([]string, error) {
	next := l.DeepCopy()
	next.Status = *st.DeepCopy()
	err := admin.Status().Update(ctx, next, options...)
	if err == nil {
		*l = *next
		return nil, nil
	}
	return violatedRules(err)
}

// violatedRules returns the rules that a rejection names, by their messages.
func violatedRules(err error) ([]string, error) {
	var refused apierrors.APIStatus
	if !errors.As(err, &refused) || !apierrors.IsInvalid(err) || refused.Status().Details == nil {
		return nil, err
	}
	var rules []string
	for _, c := range refused.Status().Details.Causes {
		if !strings.Contains(c.Message, "some validation rules were not checked") { // this accompanies a violated bound
			message := strings.TrimPrefix(c.Message, "Invalid value: ")
			rules = append(rules, strings.TrimPrefix(message, `"object": `)) // older API servers add the type
		}
	}
	return rules, nil
}

// bounds lists the API server's messages for rules that the schema expresses as bounds.
var bounds = map[error]string{
	protocol.ErrTooManyHolders:  "Too many: 257: must have at most 256 items",
	protocol.ErrTokenOutOfRange: "9223372036854774785: fencingToken in body should be less than or equal to 9223372036854774784",
}

// rejection returns the API server's message for a write that breaks a rule.
func rejection(rule error) string {
	if bound, ok := bounds[rule]; ok {
		return bound
	}
	return rule.Error()
}
