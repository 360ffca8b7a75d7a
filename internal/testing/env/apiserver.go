package env

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// MainOnAPIServer does the same as Main, for tests that need only etcd, an API server and
// DistLock's CRDs. controller-runtime's envtest starts them. resourceVersions begin above
// first.
func MainOnAPIServer(m *testing.M, first int64, setUp func(*rest.Config) error) (code int) {
	suite.Prepare(m)
	err := inFolder(func() error {
		e, err := apiServer(context.Background(), first)
		if err != nil {
			return err
		}
		config, err := e.Start()
		if err == nil {
			err = setUp(config)
		}
		if err == nil {
			code = m.Run()
		}
		return errors.Join(err, e.Stop())
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "setting up the tests, or clearing up after them:", err)
		return max(code, 1)
	}
	return code
}

func apiServer(ctx context.Context, first int64) (*envtest.Environment, error) {
	programs, err := assets.Find(ctx)
	if err != nil {
		return nil, err
	}
	tree, err := assets.Root()
	if err != nil {
		return nil, err
	}
	data, err := temporary.New("distlock-etcd-") // this folder is removed when the process ends
	if err != nil {
		return nil, err
	}
	e := &envtest.Environment{
		BinaryAssetsDirectory: programs,
		CRDDirectoryPaths:     []string{filepath.Join(tree, "config", "crd", "bases")},
		ErrorIfCRDPathMissing: true,
	}
	e.ControlPlane.Etcd = &envtest.Etcd{DataDir: filepath.Join(data.Path, "etcd")}
	return e, cluster.BeginAbove(ctx, e.ControlPlane.Etcd.DataDir, first)
}
