package main

import (
	"context"
	"fmt"
	"os"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/compat"
	"github.com/distlock-dev/distlock/lock"
)

// baselineVersion is the name, such as 0.3.0, of the version that hack/bench.sh checks out.
var baselineVersion = compat.Latest().Name

// baselineSuffix ends the name of each figure that was measured with that version.
const baselineSuffix = "-baseline"

// product is a version of DistLock: its manifests, controller and client.
type product struct {
	label   string
	suffix  string // of the names of its figures
	tree    string // relative to the repository
	connect func(config *rest.Config, namespace string) (locker, error)
}

var (
	current = &product{label: "DistLock", tree: ".", connect: func(config *rest.Config, namespace string) (locker, error) {
		return newLocker(config, namespace)
	}}
	// baseline has a client only if testdata/linked.go is part of the program.
	baseline = &product{label: "DistLock " + baselineVersion, suffix: baselineSuffix, tree: "bin/_baseline/tree"}
)

// locker is a client of any product.
type locker struct {
	lock  func(ctx context.Context, name string) (releaser, error)
	close func(ctx context.Context) error
}

type releaser interface {
	Release(ctx context.Context) error
}

func newLocker(config *rest.Config, namespace string, options ...lock.Option) (locker, error) {
	c, err := lock.NewClient(config, lock.Namespace(namespace))
	return locker{func(ctx context.Context, name string) (releaser, error) { return c.Acquire(ctx, name, options...) }, c.Close}, err
}

// withBaseline returns s, followed by a testbed for the baseline if that is available. The first call starts it, and s
// stops it.
func (s *testbed) withBaseline(ctx context.Context) ([]*testbed, error) {
	webhook, err := s.NeedsWebhook()
	if err != nil {
		return nil, err
	}
	if webhook || baseline.connect == nil {
		_, _ = fmt.Fprintf(os.Stderr, "bench: skipping %s, which requires make bench, a full clone and Kubernetes 1.36 or later\n", baseline.label)
		return []*testbed{s}, nil
	}
	if s.baseline == nil {
		s.baseline, err = newTestbed(ctx, baseline, s.settings.in("baseline"))
	}
	return []*testbed{s, s.baseline}, err
}
