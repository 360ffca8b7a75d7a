package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// peerServer is a lock with its own server, which hack/rivals.sh installs. Like etcd, each server logs every write to a
// file that it does not sync.
type peerServer struct {
	label   string
	program func(dir string, port int) (*faults.Program, error)
	connect func(ctx context.Context, address, namespace string) (locker, error)
}

var (
	redisPeer     = peerServer{"Redis with redsync", redisServer, connectRedis}
	zooKeeperPeer = peerServer{"ZooKeeper with go-zookeeper", zooKeeperServer, connectZooKeeper}
)

// startPeerServers returns the locks whose servers could be started. The servers stop with the testbed.
func (s *testbed) startPeerServers(ctx context.Context, peers ...peerServer) (started []implementation) {
	for _, p := range peers {
		if *slowWrites {
			progressf("skipping %s: its writes can't be delayed", p.label)
			continue
		}
		address, err := s.startPeerServer(ctx, p)
		if err != nil {
			progressf("skipping %s: %v", p.label, err)
			continue
		}
		started = append(started, implementation{p.label, func(ctx context.Context, namespace string) (locker, error) {
			return p.connect(ctx, address, namespace)
		}})
	}
	return started
}

// startPeerServer returns when the server accepts connections.
func (s *testbed) startPeerServer(ctx context.Context, p peerServer) (address string, err error) {
	ports, err := cluster.FreePorts(ctx, 1)
	if err != nil {
		return "", err
	}
	server, err := p.program(s.Dir(), ports[0])
	if err != nil {
		return "", err
	}
	address = fmt.Sprint("127.0.0.1:", ports[0])
	server.LogFile = filepath.Join(s.Dir(), "logs", p.label)
	s.cleanups = append(s.cleanups, server.Stop)
	if err := server.Start(ctx); err != nil {
		return "", err
	}
	return address, fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			return true, conn.Close()
		}
		if server.Ended() > 0 {
			return false, fmt.Errorf("it has exited:\n%s", server.Log())
		}
		return false, nil
	})
}

func redisServer(dir string, port int) (*faults.Program, error) {
	const program = "usr/bin/redis-server"
	root, err := rootOf(program)
	libraries, _ := filepath.Glob(filepath.Join(root, "usr", "lib", "*-linux-gnu"))
	return &faults.Program{
		Path: filepath.Join(root, program),
		Args: []string{"--bind", "127.0.0.1", "--port", fmt.Sprint(port), "--dir", dir, "--save", "", "--appendonly", "yes", "--appendfsync", "no"},
		Env:  append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraries, ":")),
	}, err
}

// zooKeeperServer needs an installed Java, because Debian's doesn't run unpacked.
func zooKeeperServer(dir string, port int) (*faults.Program, error) {
	const jars = "usr/share/java"
	root, err := rootOf(jars + "/zookeeper.jar")
	var classes []string
	for _, jar := range []string{"zookeeper", "zookeeper-jute", "netty-all", "metrics-core", "snappy-java", "slf4j-api", "slf4j-simple"} {
		for _, in := range []string{root, "/"} { // installed packages are not unpacked again
			classes = append(classes, filepath.Join(in, jars, jar+".jar"))
		}
	}
	config := filepath.Join(dir, "zoo.cfg")
	text := fmt.Appendf(nil, "dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\nadmin.enableServer=false\n", filepath.Join(dir, "zookeeper"), port)
	return &faults.Program{
		Path: "java",
		Args: []string{"-Dzookeeper.forceSync=no", "-cp", strings.Join(classes, ":"), "org.apache.zookeeper.server.quorum.QuorumPeerMain", config},
	}, errors.Join(err, os.WriteFile(config, text, 0o600))
}

// rootOf returns the installation root of a file: the system root, or the directory of the unpacked packages.
func rootOf(file string) (string, error) {
	tree, err := assets.Root()
	if err != nil {
		return "", err
	}
	for _, root := range []string{"/", filepath.Join(tree, "bin", "rivals")} {
		if _, err := os.Stat(filepath.Join(root, file)); err == nil {
			return root, nil
		}
	}
	return "", errors.New("not installed")
}
