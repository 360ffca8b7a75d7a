package integration_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The response to one of the controller's writes is lost. The write is stored immediately, or after later changes.
func TestLostResponse_EachControllerWrite_Slow(t *testing.T) {
	t.Parallel()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var sent []string
			t.Run("none", func(t *testing.T) { sent = s.runWithLostResponse(t, 0, 0) })
			var runs sync.WaitGroup
			defer runs.Wait()
			limit := make(chan struct{}, concurrentFailovers)
			for i, write := range sent {
				for _, late := range []time.Duration{0, time.Second} {
					runs.Go(func() {
						limit <- struct{}{}
						defer func() { <-limit }()
						t.Run(fmt.Sprintf("that of write %d, %s, stored %v late", i+1, write, late), func(t *testing.T) {
							if len(s.runWithLostResponse(t, i+1, late)) <= i {
								t.Errorf("the controller never sent write %d", i+1)
							}
						})
					})
				}
			}
		})
	}
}

// runWithLostResponse plays a scenario in which the controller's nth write returns an error, and is stored after the given
// delay. It returns the controller's writes.
func (s scenario) runWithLostResponse(t *testing.T, nth int, late time.Duration) []string {
	suite.NeedControlPlane(t)
	ns := s.namespace(t)
	bystander := newHolder(t, ns, "service", 3600)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	if s.setUp != nil {
		s.setUp(t, ns)
	}
	c := newController(t, ns)
	writes := c.dropResponse(nth, late)
	c.start(t)
	s.steps(t, ns)
	s.expectSettled(t, ns, bystander)
	return writes.names()
}

// dropResponse returns an error for the nth write, and sends that write after the given delay.
func (n *network) dropResponse(nth int, late time.Duration) *writeLog {
	d := &writeLog{}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = func(req *http.Request) *http.Response {
		if d.add(req) != nth || nth == 0 {
			return nil
		}
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil
		}
		send := func() {
			again := req.Clone(context.WithoutCancel(req.Context()))
			again.Body = io.NopCloser(bytes.NewReader(body))
			if resp, err := n.next.RoundTrip(again); err == nil {
				_ = resp.Body.Close()
			}
		}
		if late == 0 {
			send()
		} else {
			time.AfterFunc(late, send)
		}
		return internalError(req)
	}
	return d
}
