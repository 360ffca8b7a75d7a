package agent

import (
	"bufio"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// At ten times a lock's capacity, the excess gets 409 without joining the queue, and the rest is served.
func TestAgent_Overload(t *testing.T) {
	serve(t, func(s *served) {
		const body, work, period = `{"waitSeconds": 2}`, 50 * time.Millisecond, 6 * time.Second
		var granted atomic.Int64
		var calls sync.WaitGroup
		defer calls.Wait()
		for began := time.Now(); time.Since(began) < period; <-time.After(work / 10) {
			calls.Go(func() {
				conn := s.dial(fmt.Sprintf("POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
				defer func() { _ = conn.Close() }()
				switch response, err := http.ReadResponse(bufio.NewReader(conn), nil); { //nolint:bodyclose // the connection is the hold
				case err != nil:
					s.t.Error(err)
				case response.StatusCode == http.StatusOK:
					granted.Add(1)
					<-time.After(work)
				case response.StatusCode != http.StatusConflict:
					s.t.Errorf("status %d", response.StatusCode)
				}
			})
		}
		waiting := s.Status("a").Waiting
		if granted.Load() < int64(period/work)*8/10 || time.Duration(waiting)*work > 2*time.Second {
			s.t.Errorf("%d sections in %s, and %d waiters", granted.Load(), period, waiting)
		}
	})
}
