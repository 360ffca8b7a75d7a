// Package restart_test stops and kills the API server while a controller runs, and restores
// etcd from a backup. It has a control plane of its own.
package restart_test

import (
	"context"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
)

const (
	// lease outlasts a restart on a busy machine, during which the holder can't renew.
	lease = 120
	node  = "played"
)

var controlPlane *env.Env

func TestMain(m *testing.M) { os.Exit(env.Main(m, setUp)) }

func setUp(ctx context.Context, e *env.Env) error {
	ctrl.SetLogger(logr.Discard())
	controlPlane = e
	return e.Client().Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}})
}

// Locks keep working across a restart of the API server.
func TestOutage_APIServerRestarts(t *testing.T) {
	startController(t)
	for name, end := range map[string]func(*cluster.Component){
		"in order": (*cluster.Component).Stop,
		"killed":   (*cluster.Component).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			ns := controlPlane.Namespace(t)
			for _, lock := range []string{"job", "claim", "program"} {
				create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: lock}})
			}
			acquireLeased(t, ns, "program")
			jobOn(t, ns, "a")
			pod := runningPod(t, ns, "a")
			claims := []*v1alpha1.LockClaim{claimOn(t, ns, "one", "claim"), claimOn(t, ns, "two", "claim"), claimOn(t, ns, "waiter", "program")}
			untilLock(t, ns, "claim", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 && len(l.Status.Queue) == 1 })
			jobOn(t, ns, "b")
			untilLock(t, ns, "job", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
			before := untilLock(t, ns, "program", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

			end(controlPlane.APIServer)
			fixture.Must(t, controlPlane.APIServer.Start(t.Context()))

			// This runs before all watches have reconnected.
			fixture.Must(t, controlPlane.Client().Delete(t.Context(), claims[0]))
			fixture.Must(t, setPhase(t.Context(), pod, corev1.PodSucceeded))
			untilLock(t, ns, "claim", func(l *v1alpha1.DistLock) bool {
				return len(l.Status.Holders) == 1 && l.Status.Holders[0].Owner == "claim/"+string(claims[1].UID)
			})
			runningPod(t, ns, "b")
			after := untilLock(t, ns, "program", func(*v1alpha1.DistLock) bool { return true })
			if (protocol.State{Status: after.Status}).Differs(protocol.State{Status: before.Status}) {
				t.Errorf("before the restart %+v, after it %+v", before.Status, after.Status)
			}
			fixture.Must(t, controlPlane.Client().Delete(t.Context(), claims[2]))
			untilLock(t, ns, "program", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 0 && len(l.Status.Holders) == 1 })
		})
	}
}

func startController(t *testing.T) {
	t.Helper()
	cfg, err := controlPlane.ControllerConfig(t.Context())
	fixture.Must(t, err)
	inprocess.Start(t, cfg, inprocess.Options{})
}

func create(t *testing.T, o client.Object) {
	t.Helper()
	fixture.Must(t, controlPlane.Client().Create(t.Context(), o))
}

func claimOn(t *testing.T, ns, name, lock string) *v1alpha1.LockClaim {
	t.Helper()
	return fixture.In(t, controlPlane.Client(), ns).CreateClaim(name, lock)
}

func jobOn(t *testing.T, ns, name string) {
	t.Helper()
	create(t, fixture.Job(ns, name, "job"))
}

// acquireLeased acquires a leased hold.
func acquireLeased(t *testing.T, ns, name string) {
	t.Helper()
	l := untilLock(t, ns, name, func(*v1alpha1.DistLock) bool { return true })
	s, err := protocol.StateOf(l)
	fixture.Must(t, err)
	s, err = s.Grant(protocol.NewWaiter(s.Spec, "program", nil, nil, new(int32(lease)), nil), time.Now())
	fixture.Must(t, err)
	l.Status = s.Status
	fixture.Must(t, controlPlane.Client().Status().Update(t.Context(), l))
}

func untilLock(t *testing.T, ns, name string, wanted func(*v1alpha1.DistLock) bool) *v1alpha1.DistLock {
	t.Helper()
	return fixture.In(t, controlPlane.Client(), ns).AwaitLock(name, "as expected", wanted)
}

// runningPod waits for a Job's pod, and sets it running on a node.
func runningPod(t *testing.T, ns, job string) *corev1.Pod {
	t.Helper()
	p := fixture.AwaitAny(t, controlPlane.Client(), ns, "created", func(*corev1.Pod) bool { return true }, client.MatchingLabels{batchv1.JobNameLabel: job})
	fixture.Must(t, controlPlane.Client().SubResource("binding").Create(t.Context(), p.DeepCopy(), &corev1.Binding{Target: corev1.ObjectReference{Kind: "Node", Name: node}}))
	fixture.Must(t, setPhase(t.Context(), p, corev1.PodRunning))
	return p
}

func setPhase(ctx context.Context, p *corev1.Pod, phase corev1.PodPhase) error {
	patch, err := json.Marshal(map[string]any{"status": map[string]any{"phase": phase}})
	if err != nil {
		return err
	}
	return controlPlane.Client().Status().Patch(ctx, p.DeepCopy(), client.RawPatch(types.MergePatchType, patch))
}
