package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/client-go/discovery"
)

// profiled runs work. With -profiles, it also saves consecutive CPU profiles of the API server as
// NAME-N.pprof, which go tool pprof merges.
func (s *stage) profiled(ctx context.Context, name string, work func() error) error {
	if s.profiles == "" {
		return work()
	}
	server, err := discovery.NewDiscoveryClientForConfig(s.Config())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.profiles, 0o755); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- work() }()
	for i := 0; len(done) == 0 && err == nil; i++ {
		var profile []byte
		if profile, err = server.RESTClient().Get().AbsPath("/debug/pprof/profile").Param("seconds", "5").DoRaw(ctx); err == nil {
			err = os.WriteFile(filepath.Join(s.profiles, fmt.Sprintf("%s-%d.pprof", name, i)), profile, 0o644)
		}
	}
	return errors.Join(<-done, err)
}
