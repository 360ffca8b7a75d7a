package clients

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	// The agent's documented limits.
	maxRequests  = 900
	maxBodyBytes = 64 << 10

	// batchSize is how many requests arrive at once while the keys are being created.
	batchSize = 50
)

// The reference's memory settings cover an agent with the most waiters or holders, each with its own key and the
// largest body.
func TestAgent_MemoryAtMaximumLoad_Weekly(t *testing.T) {
	advice := advisedContainer(t)
	t.Setenv(advice.Env[0].Name, advice.Env[0].Value)
	s := newScene(t, nil, v1alpha1.DistLockSpec{PerKey: true, LeaseDurationSeconds: endlessLease})
	expectWithinLimit := func(load string) {
		peak := peakResidentBytes(t, s.agent)
		limit := advice.Resources.Limits.Memory().Value()
		t.Logf("%s: the peak is %d MiB", load, peak>>20)
		if peak > limit {
			t.Errorf("%s: the agent has used %d MiB, and the advised limit is %d MiB", load, peak>>20, limit>>20)
		}
	}

	for first := 0; first < maxRequests; first += batchSize {
		s.expectGrants(s.requestKeys(first, batchSize))
	}
	expectWithinLimit("holders")

	s.startAgent()
	s.requestKeys(0, maxRequests)
	for key := range maxRequests {
		s.AwaitLock(fmt.Sprint("ledger.", key), "awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	}
	expectWithinLimit("waiters")
}

func advisedContainer(t *testing.T) corev1.Container {
	t.Helper()
	block := regexp.MustCompile("(?s)<!-- memory: .*?```yaml\n(.*?)```").FindStringSubmatch(readFile(t, "docs/reference/agent.md"))
	if block == nil {
		t.Fatal("the reference has no memory settings")
	}
	var container corev1.Container
	fixture.Must(t, yaml.UnmarshalStrict([]byte(block[1]), &container))
	return container
}

// requestKeys sends the agent the largest request for each of count numbered keys, and returns the open connections.
func (s *scene) requestKeys(first, count int) []net.Conn {
	s.Helper()
	_, token, _ := strings.Cut(secret, "=")
	connections := make([]net.Conn, count)
	for i := range connections {
		conn, err := net.Dial("tcp", s.address)
		fixture.Must(s, err)
		s.Cleanup(func() { _ = conn.Close() })
		fields := fmt.Sprintf(`{"key": "%d", "reason": "`, first+i)
		body := fields + strings.Repeat("x", maxBodyBytes-len(fields)-len(`"}`)) + `"}`
		const request = "POST /v1/locks/ledger HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s"
		_, err = fmt.Fprintf(conn, request, token, len(body), body)
		fixture.Must(s, err)
		connections[i] = conn
	}
	return connections
}

func (s *scene) expectGrants(connections []net.Conn) {
	s.Helper()
	for _, conn := range connections {
		fixture.Must(s, conn.SetReadDeadline(time.Now().Add(fixture.Timeout)))
		response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is the hold
		fixture.Must(s, err)
		if response.StatusCode != http.StatusOK {
			line, _ := bufio.NewReader(response.Body).ReadString('\n')
			s.Fatalf("%s: %s", response.Status, line)
		}
	}
}

// peakResidentBytes includes the pages of the program's file, which the kernel could reclaim.
func peakResidentBytes(t *testing.T, p *process) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	fixture.Must(t, err)
	peak := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(status)
	if peak == nil {
		t.Fatal("the agent has exited")
	}
	kibibytes, err := strconv.ParseInt(string(peak[1]), 10, 64)
	fixture.Must(t, err)
	return kibibytes << 10
}
