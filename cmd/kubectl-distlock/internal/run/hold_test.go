//go:build unix

package run

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta/testrestmapper"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// keyRejection is the message of a policy that rejects the key orders.1.
const keyRejection = "change freeze"

// afterFirstClaim is how a rejectingCluster behaves once run has withdrawn the claim of its first attempt.
type afterFirstClaim int

const (
	rejectsAgain afterFirstClaim = iota
	controllerIsDown
	readsHang
)

// rejectingCluster is the transport to a cluster whose controller can't create the key orders.1, and says so in each claim.
type rejectingCluster struct {
	next http.RoundTripper
	then afterFirstClaim

	hasWithdrawn atomic.Bool
	laterReads   atomic.Int32
}

// RoundTrip implements http.RoundTripper.
func (c *rejectingCluster) RoundTrip(req *http.Request) (*http.Response, error) {
	retry.Sleep(req.Context(), time.Millisecond) // without latency, an attempt would take no more than --wait
	if req.Method == http.MethodDelete {
		c.hasWithdrawn.Store(true)
	}
	if req.Method != http.MethodGet {
		return c.next.RoundTrip(req)
	}
	behavior := rejectsAgain
	if c.hasWithdrawn.Load() {
		behavior = c.then
	}
	if behavior == readsHang && c.laterReads.Add(1) > 1 { // the first one completes the withdrawal
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	response, err := c.next.RoundTrip(req)
	hasClaim := err == nil && response.StatusCode == http.StatusOK && strings.Contains(req.URL.Path, "/lockclaims/")
	if hasClaim && behavior == rejectsAgain {
		err = addKeyRejection(response)
	}
	return response, err
}

// addKeyRejection makes the claim in a response quote keyRejection.
func addKeyRejection(response *http.Response) error {
	claim := &v1alpha1.LockClaim{}
	if err := errors.Join(json.NewDecoder(response.Body).Decode(claim), response.Body.Close()); err != nil {
		return err
	}
	lockclaim.SetCondition(claim, metav1.ConditionFalse, v1alpha1.ReasonLockNotFound, lockclaim.KeyRejectionMessage("orders.1", keyRejection))
	body, err := json.Marshal(claim)
	response.Body = io.NopCloser(bytes.NewReader(body))
	return err
}

// connect returns the clients of run. The cluster has the lock ledger and the parent orders.
func (c *rejectingCluster) connect(t *testing.T, stderr io.Writer) (*cli.Cluster, *lock.Client) {
	t.Helper()
	server := locktest.New(t, "ledger")
	server.Apply("orders", v1alpha1.DistLockSpec{PerKey: true})
	server.StopController()
	config := server.Config()
	c.next = config.Transport
	config.Transport = c
	api, err := client.NewWithWatch(config, client.Options{Scheme: cli.Scheme, Mapper: testrestmapper.TestOnlyStaticRESTMapper(cli.Scheme)})
	fixture.Must(t, err)
	locks, err := lock.NewClient(config, lock.Namespace(metav1.NamespaceDefault))
	fixture.Must(t, err)
	plugin := cli.New(genericiooptions.IOStreams{ErrOut: stderr}, "")
	return &cli.Cluster{Plugin: plugin, WithWatch: api, Config: config, Namespace: metav1.NamespaceDefault}, locks
}

// If a policy rejects a key, the error at the timeout quotes it. For a single lock, run waits with a second claim after its
// first attempt. It still quotes the policy if that claim or the read before it gets no response in time.
func TestAcquire_RejectedKey(t *testing.T) {
	for name, c := range map[string]struct {
		locks string
		wait  time.Duration
		then  afterFirstClaim
	}{
		"one lock":                       {locks: "orders.1", wait: 20 * time.Second, then: rejectsAgain},
		"several locks":                  {locks: "ledger,orders.1", wait: 10 * time.Second, then: rejectsAgain},
		"second claim gets no response":  {locks: "orders.1", wait: 20 * time.Second, then: controllerIsDown},
		"no time for the second attempt": {locks: "orders.1", wait: 10 * time.Second, then: readsHang},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				var stderr strings.Builder
				cluster, locks := (&rejectingCluster{then: c.then}).connect(t, &stderr)
				o := &runOptions{LockFlags: claimant.LockFlags{Wait: c.wait}}
				_, err := o.acquire(t.Context(), cluster, locks, c.locks)
				_ = locks.Close(t.Context()) // it fails if reads hang
				if cli.ExitCode(err) != cli.ExitTimedOut {
					t.Fatalf("got %v with code %d, want a timeout", err, cli.ExitCode(err))
				}
				cluster.Report(err)
				progress, final, _ := strings.Cut(stderr.String(), "error: ")
				if !strings.Contains(final, keyRejection) || strings.Contains(progress+final, "has not created") {
					t.Errorf("run printed:\n%s", &stderr)
				}
				hasWaitedAgain := c.locks == "orders.1" && c.then != readsHang
				if hasWaitedAgain && !strings.Contains(progress, keyRejection) || strings.Contains(progress, "deadline") {
					t.Errorf("while it was waiting, run printed:\n%s", progress)
				}
			})
		})
	}
}
