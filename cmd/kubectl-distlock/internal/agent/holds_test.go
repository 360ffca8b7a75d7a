package agent

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// untilLost acquires the lock a during the start of an outage, and returns when the agent has sent lost.
func (s *served) untilLost(body string) (conn net.Conn, id string, restore func()) {
	conn = s.dial(fmt.Sprintf("POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is the hold
	if err != nil {
		s.t.Fatal(err)
	}
	restore = s.Outage()
	for lines, l := json.NewDecoder(response.Body), (line{}); l.Lost == ""; id = l.ID {
		if err := lines.Decode(&l); err != nil {
			s.t.Fatal(err)
		}
	}
	return conn, id, restore
}

// After lost, the agent leaves a connected client the time until the lease expires.
func TestLostHold_ClientStillConnected(t *testing.T) {
	serve(t, func(s *served) {
		_, _, restore := s.untilLost("")
		restore()
		told := time.Now()
		if _, err := s.Client().Acquire(s.t.Context(), "a"); err != nil || time.Since(told) < 3*time.Second {
			s.t.Errorf("the next holder started %s after lost: %v", time.Since(told), err)
		}
	})
}

// After lost, a disconnect releases the lock immediately.
func TestLostHold_ClientDisconnects(t *testing.T) {
	serve(t, func(s *served) {
		conn, _, restore := s.untilLost("")
		restore()
		_ = conn.Close()
		synctest.Wait()
		if s.Held("a") {
			s.t.Error("the lock is still held")
		}
	})
}

// After lost, done=true is recorded for as long as the lock stores the hold.
func TestLostHold_ClientReportsSuccess(t *testing.T) {
	serve(t, func(s *served) {
		s.StopController() // nothing expires the hold
		_, id, restore := s.untilLost(`{"once":"work"}`)
		s.want(502, "DELETE /v1/holds/"+id+"?done=true", "")
		restore()
		s.want(204, "DELETE /v1/holds/"+id+"?done=true", "")
		s.want(204, "POST /v1/locks/a", `{"once":"work"}`)
	})
}

// A DELETE that is retried after a 502 gets the release's result, whenever that was stored.
func TestRelease_RetriedAfter502(t *testing.T) {
	serve(t, func(s *served) {
		for _, delay := range []time.Duration{0, 8 * time.Second, 2 * time.Minute} {
			work := fmt.Sprint("after-", delay)
			release := "DELETE /v1/holds/" + s.want(200, "POST /v1/locks/a", `{"leaseSeconds":60,"once":"`+work+`"}`).ID + "?done=true"
			restore := s.Outage()
			s.want(502, release, "")
			restore()
			<-time.After(delay)
			s.want(204, release, "")
			if !slices.Contains(s.Status("a").Done, work) {
				s.t.Errorf("%s is not recorded", work)
			}
		}
	})
}

// A release either records run-once work or fails.
func TestRunOnce_ReleaseRecordsOrFails(t *testing.T) {
	serve(t, func(s *served) {
		for i, done := range [][2]string{{"?done=true"}, {"?done"}, {"", `{"done":true}`}, {"", "\uFEFF{\"done\": true}\r\n"}} {
			once := fmt.Sprintf(`{"once":"w%d"}`, i)
			s.want(204, "DELETE /v1/holds/"+s.want(200, "POST /v1/locks/a", once).ID, `{"done":false}`)
			release := "DELETE /v1/holds/" + s.want(200, "POST /v1/locks/a", once).ID
			for _, typo := range [][2]string{{"?Done=true"}, {"?done="}, {"?done=true;"}, {"", "done=true"}, {"", `{"done":"true"}`}, {"", `{"Done":true}`}} {
				s.want(400, release+typo[0], typo[1])
			}
			s.want(204, release+done[0], done[1])
			s.want(204, "POST /v1/locks/a", once)
		}
		s.want(204, "DELETE /v1/holds/"+s.want(200, "POST /v1/locks/a", "").ID+"?cache=1", "ignored without once")
	})
}

// Idle connections do not delay a release.
func TestRelease_NotDelayedByIdleConnections(t *testing.T) {
	serve(t, func(s *served) {
		s.want(200, "POST /v1/locks/b", "")
		for _, sent := range []string{"", partialBody, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
			h := s.want(200, "POST /v1/locks/a", "")
			for range maxConnections {
				go func() { _, _ = io.Copy(io.Discard, s.dial(sent)) }()
			}
			synctest.Wait()
			began := time.Now()
			s.want(204, "DELETE /v1/holds/"+h.ID, "")
			if time.Since(began) > time.Second || !s.Held("b") {
				s.t.Errorf("%q: released after %s; other hold kept: %v", sent, time.Since(began), s.Held("b"))
			}
		}
	})
}
