package main

import (
	"bufio"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// requestLogArgs make the API server log one line per request, and nothing else.
var requestLogArgs = []string{"--vmodule=httplog=3"}

// request is one completed API request.
type request struct {
	agent    string // the user agent
	received time.Time
	verb     string
	resource string // with its subresource
	code     string
}

// kind returns a name that is the same for all requests of one kind. Failed requests are a
// kind of their own.
func (r request) kind() string {
	k := r.verb + " " + r.resource
	if !strings.HasPrefix(r.code, "2") {
		k += " (" + r.code + ")"
	}
	return k
}

// allRequests returns all requests of the given user agents so far.
func (s *testbed) allRequests(agents ...string) ([]request, error) {
	log, err := os.Open(s.APIServer.LogFile)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	return parseRequests(log, agents...)
}

// requestsSince counts the requests of the controller, and of the programs that use package
// lock, from a given time on.
func (s *testbed) requestsSince(began time.Time) (map[string]int, error) {
	all, err := s.allRequests(program, lockAgent)
	return countSince(all, began), err
}

// countSince counts requests by program and kind, apart from watches and the leader's
// lease.
func countSince(all []request, began time.Time) map[string]int {
	counts := map[string]int{}
	for _, r := range all {
		if r.received.Before(began) || r.verb == "WATCH" || r.resource == "leases" {
			continue
		}
		who := "clients"
		if r.agent == program {
			who = "controller"
		}
		counts[who+" "+r.kind()]++
	}
	return counts
}

// requestLine matches a line that k8s.io/apiserver/pkg/server/httplog writes.
var requestLine = regexp.MustCompile(`^I(\d{4} \d\d:\d\d:\d\d\.\d{6}) .*\] "HTTP" verb="([A-Z]+)" URI="([^"?]*).* latency="([^"]+)".* userAgent="([^"/]+)/.* resp=(\d+)`)

// parseRequests returns the requests of some programs from an API server's log.
func parseRequests(log io.Reader, agents ...string) ([]request, error) {
	var all []request
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		m := requestLine.FindStringSubmatch(lines.Text())
		if len(m) == 0 || !slices.Contains(agents, m[5]) {
			continue
		}
		answered, err := time.ParseInLocation("0102 15:04:05.000000", m[1], time.Local)
		if err != nil {
			return nil, err
		}
		latency, err := time.ParseDuration(m[4])
		if err != nil {
			return nil, err
		}
		all = append(all, request{
			received: answered.AddDate(time.Now().Year(), 0, 0).Add(-latency),
			agent:    m[5], verb: m[2], resource: resourceOf(m[3]), code: m[6],
		})
	}
	return all, lines.Err()
}

// resourceOf returns the resource, and its subresource, from a path such as
// /apis/GROUP/VERSION/namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE.
func resourceOf(path string) string {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	switch parts[0] {
	case "api":
		parts = parts[min(2, len(parts)):]
	case "apis":
		parts = parts[min(3, len(parts)):]
	}
	if len(parts) > 2 && parts[0] == "namespaces" {
		parts = parts[2:]
	}
	switch {
	case len(parts) == 0:
		return strings.Trim(path, "/")
	case len(parts) > 2:
		return parts[0] + "/" + parts[2]
	}
	return parts[0]
}
