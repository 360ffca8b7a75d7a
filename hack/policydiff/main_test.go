package policydiff

import (
	"context"
	"flag"
	"sync"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/compat"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	baseRevision = flag.String("base", compat.PreviousCommit(), "the Git revision with whose policies today's are compared")
	seed         = flag.Uint64("seed", 1, "the seed of the generated requests")
	rounds       = flag.Int("rounds", 15, "how many requests to generate, in rounds of about 150")
)

// These are shared by all tests, so they use no test's context.
var (
	loadCurrent = sync.OnceValues(currentManifests)
	loadBase    = sync.OnceValues(func() (manifests, error) {
		return manifestsAt(context.Background(), *baseRevision)
	})
	loadRequests = sync.OnceValues(func() ([]request, error) {
		base, err := loadBase()
		if err != nil {
			return nil, err
		}
		return generateRequests(context.Background(), base, *seed, *rounds)
	})
)

func must[T any](t *testing.T, load func() (T, error)) T {
	t.Helper()
	value, err := load()
	fixture.Must(t, err)
	return value
}

// validating returns a policy for Jobs that has one validation.
func validating(t *testing.T, expression, message string) manifest {
	t.Helper()
	m, err := parseManifest([]byte(`
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [batch], operations: [CREATE], resources: [jobs]}
  validations:
  - expression: |
      ` + expression + `
    messageExpression: |
      ` + message))
	fixture.Must(t, err)
	return m
}

// newJob returns the creation of a Job with annotations.
func newJob(annotations object) request {
	return request{Object: object{"kind": "Job", "metadata": object{"annotations": annotations}}}.completed()
}
