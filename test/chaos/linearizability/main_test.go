package linearizability

import (
	"os"
	"testing"

	"github.com/go-logr/logr"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// ownMounts is the variable that marks a process with a private mount namespace.
const ownMounts = "TEST_HAS_OWN_MOUNTS"

func TestMain(m *testing.M) {
	suite.IgnoreSurroundings()
	ctrl.SetLogger(logr.Discard())
	fixture.Timeout = stepTimeout
	if os.Getuid() != 0 || os.Getenv(ownMounts) != "" {
		os.Exit(m.Run())
	}
	os.Exit(runWithOwnMounts(m))
}
