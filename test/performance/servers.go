package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// peerServer is a peer with its own server. Like etcd, each server logs every write to a file.
type peerServer struct {
	name, label string
	command     func(folder string, port int, fsync bool) (*exec.Cmd, error)
	join        func(address, name string) (contender, error)
}

// externalPeers lists the peers that need their own servers, which hack/rivals.sh installs.
var externalPeers = []peerServer{
	{"redis", "Redis with redsync", redisServer, newRedisContender},
	{"zookeeper", "ZooKeeper with go-zookeeper", zooKeeperServer, newZooKeeperContender},
}

// errNotInstalled means that a program is neither installed nor unpacked.
var errNotInstalled = errors.New("not here")

// startServers starts the available peer servers. They end with the control plane.
func (s *testbed) startServers(ctx context.Context) error {
	s.servers = map[string]string{}
	ports, err := cluster.FreePorts(ctx, len(externalPeers))
	if err != nil {
		return err
	}
	for i, o := range externalPeers {
		folder := filepath.Join(s.Dir(), o.name)
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return err
		}
		cmd, err := o.command(folder, ports[i], s.fsync)
		if errors.Is(err, errNotInstalled) {
			continue
		}
		if err != nil {
			return fmt.Errorf("starting %s: %w", o.label, err)
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[i]))
		if err := s.startServer(ctx, cmd, folder, address); err != nil { // the remaining peers can still be measured
			_, _ = fmt.Fprintf(os.Stderr, "bench: %s did not start: %v\n", o.label, err)
			continue
		}
		s.servers[o.name] = address
	}
	return nil
}

// startServer starts a server, and returns when it accepts connections.
func (s *testbed) startServer(ctx context.Context, cmd *exec.Cmd, folder, address string) error {
	log, err := os.Create(filepath.Join(folder, "log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd.Dir, cmd.Stdout, cmd.Stderr = folder, log, log
	p, err := process.Start(cmd)
	if err != nil {
		return err
	}
	s.processes = append(s.processes, p)
	err = wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		conn, err := new(net.Dialer).DialContext(ctx, networkOf(address), address)
		if err != nil {
			return false, nil //nolint:nilerr // not yet
		}
		return true, conn.Close()
	})
	if err != nil {
		return fmt.Errorf("%w; its log is %s", err, log.Name())
	}
	return nil
}

// networkOf is the network of an address: a path is that of a Unix socket.
func networkOf(address string) string {
	if filepath.IsAbs(address) {
		return "unix"
	}
	return "tcp"
}

func redisServer(_ string, port int, fsync bool) (*exec.Cmd, error) {
	const program, libraries = "usr/bin/redis-server", "usr/lib/*-linux-gnu"
	root, err := rootOf(program)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(filepath.Join(root, program), //nolint:noctx // package process ends it
		"--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--save", "", "--appendonly", "yes", "--appendfsync", map[bool]string{true: "always", false: "no"}[fsync])
	found, _ := filepath.Glob(filepath.Join(root, libraries))
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(found, ":"))
	return cmd, nil
}

// zooKeeperServer returns the command of a ZooKeeper server. It needs an installed Java,
// because Debian's doesn't run unpacked.
func zooKeeperServer(folder string, port int, fsync bool) (*exec.Cmd, error) {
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
	text := fmt.Sprintf("dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\nadmin.enableServer=false\n", filepath.Join(folder, "data"), port)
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
