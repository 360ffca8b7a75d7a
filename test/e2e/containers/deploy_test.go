package containers

import (
	"bufio"
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

const retiredPolicy = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy,
  metadata: {name: distlock-retired, labels: {app.kubernetes.io/name: distlock}},
  spec: {validations: [{expression: "true"}], matchConstraints: {resourceRules: [{apiGroups: [batch], apiVersions: [v1], operations: [CREATE], resources: [jobs]}]}}}`

// Deploying the same checkout changes nothing. Another version replaces the controller and removes a retired policy,
// while a holder keeps running and its waiter keeps waiting. This test runs before the parallel ones.
func TestDeploy_Upgrade(t *testing.T) {
	s := fixtureOn(t, testSite.Nodes()[0])
	s.lock("ledger")
	s.job("holder", "ledger", []string{"-for=20m"})
	holder := s.awaitEntry(1, guard.Started, "holder")
	s.job("waiter", "ledger", nil)
	s.untilWaiting("ledger", 1)
	before := s.controller()

	shell(t, testSite.DeployVariables()+` make deploy CONFIRM="$(kubectl config current-context)"`)
	if now := s.controller(); now.Generation != before.Generation {
		t.Errorf("the same checkout changed the Deployment to %s", text(now.Spec))
	}

	variables, err := testSite.LoaderVariables(t.Context())
	fixture.Must(s, err)
	shell(t, "echo '"+retiredPolicy+"' | kubectl create -f -")
	if out := shell(t, variables+" make deploy VERSION=upgraded"); !strings.Contains(out, "Incomplete checks: 0.") {
		t.Errorf("doctor did not complete every check:\n%s", out)
	}
	now := s.controller()
	if image := now.Spec.Template.Spec.Containers[0].Image; !strings.HasPrefix(image, "ghcr.io/distlock-dev/distlock:upgraded-sha-") ||
		image == before.Spec.Template.Spec.Containers[0].Image || now.Status.UpdatedReplicas != 2 || now.Status.AvailableReplicas != 2 {
		t.Errorf("the controller has the image %s and the status %s", image, text(now.Status))
	}
	if left := shell(t, "kubectl get validatingadmissionpolicy distlock-retired --ignore-not-found -o name"); left != "" {
		t.Errorf("%s was not removed", left)
	}
	s.expectOnlyProcess(holder)
	shell(t, "kubectl delete job holder -n "+s.ns)
	s.awaitEntry(1, guard.Ended, "waiter")
	s.expectNoOverlap()
}

// After the README's commands, the watch shows one holder at a time, and the containers never overlap.
func TestDeploy_READMEExample(t *testing.T) {
	s := newNodeFixture(t)
	commands, err := readmeCommands()
	fixture.Must(s, err)
	kubectl := `kubectl() { exec kubectl --namespace=` + s.ns + ` "$@"; }; `
	shell(t, kubectl+commands[1])
	s.watchHandover(kubectl + commands[2])
	var runs []*corev1.ContainerStateTerminated
	fixture.Until(t, "two containers have succeeded", func() bool {
		runs = s.succeededContainers()
		return len(runs) >= 2
	})
	if runs[1].StartedAt.Before(&runs[0].FinishedAt) {
		t.Errorf("the runs overlap: %s", text(runs))
	}
}

// watchHandover runs a command that watches the README's lock. It returns once the command has shown one CronJob holding
// the lock with a waiter, and then the other CronJob holding it.
func (s *nodeFixture) watchHandover(command string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), waitTimeout)
	defer cancel()
	watch, err := adminShell(ctx, root, command)
	fixture.Must(s, err)
	out, err := watch.StdoutPipe()
	fixture.Must(s, err)
	fixture.Must(s, watch.Start())
	defer func() {
		cancel()
		_ = watch.Wait() // it was killed
	}()

	heldRow := regexp.MustCompile(`^ledger +(invoices|payments)-\d+ +\d+ +(1 )?`)
	first := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		s.Log(lines.Text())
		row := heldRow.FindStringSubmatch(lines.Text())
		if row == nil {
			continue
		}
		holder, waiting := row[1], row[2]
		if first != "" && holder != first {
			return
		}
		if waiting != "" {
			first = holder
		}
	}
	s.Fatalf("%s has shown no handover", command)
}

// controller returns the controller's Deployment.
func (s *nodeFixture) controller() *appsv1.Deployment {
	s.Helper()
	d := deployment()
	fixture.Must(s, c.Get(s.Context(), client.ObjectKeyFromObject(d), d))
	return d
}

// expectOnlyProcess checks that a process is running, and that no other has started.
func (s *nodeFixture) expectOnlyProcess(began guard.Entry) {
	s.Helper()
	if log := s.log(); len(log) != 1 || len(s.processes(began.Pod)) != 1 {
		s.Errorf("%s is not the only process: %s", began.Pod, text(log))
	}
}

// succeededContainers returns the containers that have exited with code 0, in the order of their start.
func (s *nodeFixture) succeededContainers() (all []*corev1.ContainerStateTerminated) {
	s.Helper()
	var pods corev1.PodList
	fixture.Must(s, c.List(s.Context(), &pods, client.InNamespace(s.ns)))
	for _, p := range pods.Items {
		if p.Status.Phase == corev1.PodSucceeded {
			all = append(all, p.Status.ContainerStatuses[0].State.Terminated)
		}
	}
	slices.SortFunc(all, func(a, b *corev1.ContainerStateTerminated) int { return a.StartedAt.Compare(b.StartedAt.Time) })
	return all
}
