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

// MainOnAPIServer is like Main for tests that need only envtest's etcd and API server, and the CRDs. resourceVersions
// start above first.
func MainOnAPIServer(m *testing.M, first int64, setUp func(*rest.Config) error) (code int) {
	suite.Prepare()
	err := withTempDir(func() error {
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
	data, err := temporary.New("distlock-etcd-") // removed when the process exits
	if err != nil {
		return nil, err
	}
	e := &envtest.Environment{
		BinaryAssetsDirectory: programs,
		CRDDirectoryPaths:     []string{filepath.Join(tree, "config", "crd", "bases")},
		ErrorIfCRDPathMissing: true,
	}
	e.ControlPlane.Etcd = &envtest.Etcd{DataDir: filepath.Join(data.Path, "etcd")}
	return e, cluster.InitEtcdAboveRevision(ctx, e.ControlPlane.Etcd.DataDir, first)
}
