package main

import (
	"context"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// requestLogArgs make the API server log one line per request, and nothing else.
var requestLogArgs = []string{"--vmodule=httplog=3"}

// quietRequests is how long the API server must receive no request to count as quiet.
const quietRequests = 300 * time.Millisecond

// writeLine matches the line that k8s.io/apiserver/pkg/server/httplog writes for a mutating request, with its path and
// the program name in its user agent.
var writeLine = regexp.MustCompile(`"HTTP" verb="(?:POST|PUT|PATCH|APPLY|DELETE)" URI="([^"?]*).* userAgent="([^"/]+)/`)

// recordWrites counts the writes of some user agents for a while, and records them per unit of time as NAME-writes.
func (s *testbed) recordWrites(ctx context.Context, name string, during, per time.Duration, agents ...string) error {
	writes, err := s.writesDuring(func() error { return pause(ctx, during) }, agents...)
	if err == nil {
		s.record(name+"-writes", float64(writes)*per.Seconds()/during.Seconds())
	}
	return err
}

// writesDuring counts the writes of some user agents that complete while f runs.
func (s *testbed) writesDuring(f func() error, agents ...string) (int, error) {
	log, err := os.Open(s.APIServer.LogFile)
	if err != nil {
		return 0, err
	}
	defer func() { _ = log.Close() }()
	if _, err := log.Seek(0, io.SeekEnd); err != nil {
		return 0, err
	}
	if err := f(); err != nil {
		return 0, err
	}
	return countWrites(log, agents...)
}

// countWrites counts the mutating requests of some user agents in an API server's log. It includes those that failed,
// and excludes those for leader election.
func countWrites(log io.Reader, agents ...string) (n int, err error) {
	text, err := io.ReadAll(log)
	for _, m := range writeLine.FindAllStringSubmatch(string(text), -1) {
		if path, agent := m[1], m[2]; slices.Contains(agents, agent) && !strings.HasPrefix(path, "/apis/coordination.k8s.io/") {
			n++
		}
	}
	return n, err
}

// awaitQuiet waits for a pause in the API server's request log.
func (s *testbed) awaitQuiet(ctx context.Context) error {
	var size int64
	return wait.PollUntilContextTimeout(ctx, quietRequests, idleTimeout, true, func(context.Context) (bool, error) {
		log, err := os.Stat(s.APIServer.LogFile)
		if err != nil {
			return false, err
		}
		quiet := log.Size() == size
		size = log.Size()
		return quiet, nil
	})
}
