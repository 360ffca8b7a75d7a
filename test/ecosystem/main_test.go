// Package ecosystem runs DistLock with real Terraform, stock Kueue and kine. `make test-ecosystem` installs them.
package ecosystem

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const waitTimeout = 3 * time.Minute

var testEnv *env.Env

func TestMain(m *testing.M) {
	fixture.Timeout = waitTimeout
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error {
		testEnv = e
		e.StopGate() // the controller serves it
		return nil
	}, env.Pods))
}

func startController(t *testing.T) {
	t.Helper()
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
}

func createLock(t *testing.T, namespace, name string) {
	t.Helper()
	fixture.Must(t, testEnv.Client().Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}))
}

// wordsIn returns the words that pods have appended to a file.
func wordsIn(file string) []string {
	text, _ := os.ReadFile(file) // there is none before the first pod
	return strings.Fields(string(text))
}
