package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
)

// peerServer is a peer with its own server. Like etcd, each server logs every write to a file.
type peerServer struct {
	name    string
	command func(dir, port string, fsync bool) (*exec.Cmd, error)
	connect func(address, namespace string) (locker, error)
}

// peerServers lists the peers that need their own servers, which hack/rivals.sh installs.
var peerServers = []peerServer{
	{"redis", redisServer, connectRedis},
	{"zookeeper", zooKeeperServer, connectZooKeeper},
}

// errNotInstalled means that a program is neither installed nor unpacked.
var errNotInstalled = errors.New("not installed")

// startPeerServers returns the peers whose servers could be started. The servers stop with the testbed.
func (s *testbed) startPeerServers(ctx context.Context) (started []implementation) {
	for _, p := range peerServers {
		address, err := s.startPeerServer(ctx, p)
		if err != nil {
			progressf("skipping %s: %v", p.name, err)
			continue
		}
		started = append(started, implementation{name: p.name, on: s, connect: func(_ context.Context, namespace string) (locker, error) {
			return p.connect(address, namespace)
		}})
	}
	return started
}

func (s *testbed) startPeerServer(ctx context.Context, p peerServer) (address string, err error) {
	dir := filepath.Join(s.Dir(), p.name)
	address, err = freeAddress(ctx)
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	cmd, err := p.command(dir, portOf(address), s.fsync)
	if err != nil {
		return "", err
	}
	cmd.Dir = dir
	return address, s.startServer(ctx, p.name, cmd, "tcp", address)
}

// startServer starts a server, and returns when it accepts connections.
func (s *testbed) startServer(ctx context.Context, name string, cmd *exec.Cmd, network, address string) error {
	if _, err := s.start(name, cmd); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return false, nil //nolint:nilerr // not yet
		}
		return true, conn.Close()
	})
	if err != nil {
		return fmt.Errorf("%w; its log is %s", err, s.logPath(name))
	}
	return nil
}

// freeAddress returns an unused port on loopback, with its host.
func freeAddress(ctx context.Context) (string, error) {
	ports, err := cluster.FreePorts(ctx, 1)
	if err != nil {
		return "", err
	}
	return fmt.Sprint("127.0.0.1:", ports[0]), nil
}

func portOf(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }

func redisServer(_, port string, fsync bool) (*exec.Cmd, error) {
	const program, libraries = "usr/bin/redis-server", "usr/lib/*-linux-gnu"
	root, err := rootOf(program)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(filepath.Join(root, program), //nolint:noctx // package process ends it
		"--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "yes", "--appendfsync", map[bool]string{true: "always", false: "no"}[fsync])
	found, _ := filepath.Glob(filepath.Join(root, libraries))
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(found, ":"))
	return cmd, nil
}

// zooKeeperServer returns the command of a ZooKeeper server. It needs an installed Java,
// because Debian's doesn't run unpacked.
func zooKeeperServer(folder, port string, fsync bool) (*exec.Cmd, error) {
	const jars = "usr/share/java"
	root, err := rootOf(jars + "/zookeeper.jar")
	if err != nil {
		return nil, err
	}
	java, err := exec.LookPath("java")
	if err != nil {
		return nil, errNotInstalled
	}
	var classes []string
	for _, jar := range []string{"zookeeper", "zookeeper-jute", "netty-all", "metrics-core", "snappy-java", "slf4j-api", "slf4j-simple"} {
		for _, in := range []string{root, "/"} { // installed packages are not unpacked again
			classes = append(classes, filepath.Join(in, jars, jar+".jar"))
		}
	}
	config := filepath.Join(folder, "zoo.cfg")
	text := fmt.Sprintf("dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%s\nadmin.enableServer=false\n", filepath.Join(folder, "data"), port)
	return exec.Command(java, "-Dzookeeper.forceSync="+map[bool]string{true: "yes", false: "no"}[fsync], "-cp", strings.Join(classes, ":"), //nolint:noctx // package process ends it
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", config), os.WriteFile(config, []byte(text), 0o644)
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
	return "", errNotInstalled
}
