package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
)

const loopback = "127.0.0.1"

// Ports are below the kernel's ephemeral range (from 32768 on Linux, and 49152 elsewhere), so a restarted component
// finds its port free.
const firstPort, lastPort = 20000, 32000

// A process tries each port once, in a random order, because a port looks free until its component has started.
var (
	portOrder  = rand.Perm(lastPort - firstPort)
	portsTried atomic.Int64
)

// FreePorts returns n unused ports that it has not returned before. Another process could take one first, which is
// unlikely among twelve thousand.
func FreePorts(ctx context.Context, n int) ([]int, error) {
	var ports []int
	for range 1000 {
		port := firstPort + portOrder[int(portsTried.Add(1))%len(portOrder)]
		if !isFree(ctx, port) {
			continue
		}
		ports = append(ports, port)
		if len(ports) == n {
			return ports, nil
		}
	}
	return nil, errors.New("no free ports on loopback")
}

func isFree(ctx context.Context, port int) bool {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(loopback, strconv.Itoa(port)))
	return err == nil && listener.Close() == nil
}
