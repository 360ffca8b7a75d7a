package main

import (
	"context"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/bin/_baseline/lock"
)

// hack/bench.sh creates the imported package and adds this file to the program.
func init() {
	baseline.connect = func(config *rest.Config, namespace string) (locker, error) {
		c, err := lock.NewClient(config, lock.Namespace(namespace))
		return locker{func(ctx context.Context, name string) (releaser, error) { return c.Acquire(ctx, name) }, c.Close}, err
	}
}
