package linearizability

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// members is the number of etcd's members.
const members = 3

// startControlPlane starts a control plane with several etcd members. The first and the last each have an API server.
func (s *testbed) startControlPlane(t *testing.T) {
	t.Helper()
	dir := filepath.Join(t.ArtifactDir(), "cluster")
	fixture.Must(t, os.MkdirAll(filepath.Join(dir, "logs"), 0o700))
	var err error
	s.disk, err = smallDisk(filepath.Join(dir, "etcd"))
	fixture.Must(t, err)
	if s.disk == "" {
		t.Log("no disk will be filled, because only root on Linux can mount a small one")
	}
	t.Cleanup(func() { unmount(s.disk) })
	s.peers, err = newPeers(t.Context(), members)
	fixture.Must(t, err)
	t.Cleanup(s.peers.close)
	var starting sync.WaitGroup // concurrently, because none becomes ready alone
	errs := make([]error, members)
	s.etcds = make([]*cluster.Component, members)
	t.Cleanup(s.killEtcdMembers)
	for i := 1; i < members; i++ {
		s.etcds[i], err = s.peers.member(t.Context(), i, dir)
		fixture.Must(t, err)
		starting.Go(func() { errs[i] = s.etcds[i].Start(t.Context()) })
	}
	s.Env, errs[0] = env.Start(t.Context(), env.Pods, func(o *cluster.Options) {
		o.Dir, o.EtcdArgs, o.PodSeed = dir, s.peers.args(0), s.seed
		o.APIServerArgs = []string{"--etcd-compaction-interval=0"} // everything that was stored is read in the end
	})
	starting.Wait()
	fixture.Must(t, errors.Join(errs...))
	t.Cleanup(func() {
		s.Pods.Stop()
		s.APIServer.Kill() // it would wait for its watches
		s.killEtcdMembers()
		fixture.Must(t, s.Stop())
	})
	s.etcds[0] = s.Etcd
	second, config, err := s.NewAPIServer(t.Context(), "kube-apiserver-2", s.peers.members[members-1].clients)
	fixture.Must(t, err)
	s.secondAPIServer, s.servers = second, []*rest.Config{s.Config(), config}
	fixture.Must(t, second.Start(t.Context()))
}

func (s *testbed) killEtcdMembers() {
	for _, part := range append(s.etcds, s.secondAPIServer) {
		if part != nil {
			part.Kill()
		}
	}
}

// addProxies puts two layers in front of each API server: a proxy that fails requests, and a link that delays or drops
// traffic.
func (s *testbed) addProxies(ctx context.Context) error {
	for i, server := range s.servers {
		p, err := faults.NewProxy(server, faults.NewRand(s.seed, uint64(100+i)))
		if err != nil {
			return err
		}
		p.SetFaultsDisabled(true)
		s.proxies = append(s.proxies, p)
		link, err := faults.NewLink(ctx, p.Address(), faults.NewRand(s.seed, uint64(200+i)))
		if err != nil {
			return err
		}
		s.links = append(s.links, link)
	}
	return nil
}

func (s *testbed) disconnect() {
	for _, l := range s.links {
		l.Stop()
	}
	for _, p := range s.proxies {
		p.Stop()
	}
}
