package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const lockManifest = `apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata: {name: ledger, namespace: demo}
`

// cronJob returns one of two CronJobs that start in the same second, every minute.
func cronJob(name string) string {
	return fmt.Sprintf(`---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: %s
  namespace: demo
  annotations: {distlock.dev/lock: ledger}
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            image: busybox
            command: [sh, -c, 'echo "books with token $DISTLOCK_FENCING_TOKEN"; sleep 3']
`, name)
}

func job(name string, seconds int, lock string) string {
	annotations := "{}"
	if lock != "" {
		annotations = "{distlock.dev/lock: " + lock + "}"
	}
	return fmt.Sprintf(`---
apiVersion: batch/v1
kind: Job
metadata: {name: %s, namespace: demo, annotations: %s}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - {name: main, image: busybox, command: [sh, -c, 'echo "$DISTLOCK_NAME $DISTLOCK_FENCING_TOKEN"; sleep %d']}
`, name, annotations, seconds)
}

func (d *demo) scheduleCronJobs(ctx context.Context) error {
	heading("A lock, and two CronJobs that must not overlap")
	printNote("Both have the annotation distlock.dev/lock: ledger, and both are due at the next minute.")
	if err := d.kubectl(ctx, "create", "namespace", namespace); err != nil {
		return err
	}
	return d.apply(ctx, lockManifest+cronJob("invoices")+cronJob("payments"))
}

func (d *demo) contend(ctx context.Context) error {
	heading("Five Jobs request the lock at once")
	var manifests, names []string
	for _, name := range []string{"job-1", "job-2", "job-3", "job-4", "job-5"} {
		manifests, names = append(manifests, job(name, 1, lockName)), append(names, name)
	}
	if err := d.apply(ctx, strings.Join(manifests, "")); err != nil {
		return err
	}
	if err := d.kubectl(ctx, "get", "distlock", lockName, "-n", namespace); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := d.podObserver.awaitRuns(ctx, "five Jobs have run", func(runs []*run) bool { return ended(runs, "job-") == len(names) }); err != nil {
		return err
	}
	return d.podObserver.checkOrder(names)
}

// checkOrder fails if the Jobs didn't run in this order.
func (a *podObserver) checkOrder(names []string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, r := range started(a.runs, "job-") {
		if r.job != names[i] {
			return fmt.Errorf("%s ran when it was %s's turn", r.job, names[i])
		}
	}
	printGuarantee("they ran one at a time in FIFO order, each with its own fencing token")
	return nil
}

func (d *demo) attemptBypass(ctx context.Context) error {
	heading("The API server rejects attempts to bypass the lock")
	if err := d.apply(ctx, job("long", 4, lockName)+job("sneaky", 1, lockName)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := d.podObserver.awaitRuns(ctx, "long runs", func(runs []*run) bool { return len(started(runs, "long")) == 1 }); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"patch", "job", "sneaky", "-n", namespace, "-p", `{"spec":{"suspend":false}}`},
		{"annotate", "job", "sneaky", "-n", namespace, "distlock.dev/lock-"},
		{"delete", "distlock", lockName, "-n", namespace},
	} {
		err := d.kubectl(ctx, args...)
		if !isRejection(err) {
			return fmt.Errorf("kubectl %s was not rejected by a policy: %w", strings.Join(args, " "), err)
		}
		printNote("%s", indent(dim(rejectionMessage(err))))
	}
	printGuarantee("each attempt was rejected with a reason")
	return d.podObserver.awaitRuns(ctx, "sneaky had its turn", func(runs []*run) bool { return ended(runs, "sneaky") == 1 })
}

func isRejection(err error) bool {
	return err != nil && strings.Contains(err.Error(), "ValidatingAdmissionPolicy")
}

// rejectionMessage returns the API server's error message.
func rejectionMessage(err error) string {
	said := strings.TrimSpace(err.Error())
	if i := strings.Index(said, "Error from server"); i >= 0 {
		return said[i:]
	}
	return said
}

func (d *demo) crash(ctx context.Context) error {
	heading("The leader crashes while a Job holds the lock")
	if err := d.apply(ctx, job("before", 3, lockName)+job("after", 1, lockName)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*waitTimeout)
	defer cancel()
	if err := d.podObserver.awaitRuns(ctx, "before runs", func(runs []*run) bool { return len(started(runs, "before")) == 1 }); err != nil {
		return err
	}
	leader, err := faults.AwaitLeader(ctx, d.replicas)
	if err != nil {
		return err
	}
	leader.Process().Kill()
	recordEvent("sent SIGKILL to replica %s, the leader", leader.Name)
	if err := d.apply(ctx, job("unrelated", 1, "")); err != nil {
		return err
	}
	if err := d.kubectl(ctx, "wait", "-n", namespace, "job/unrelated", "--for=condition=Complete", "--timeout=30s"); err != nil {
		return err
	}
	printGuarantee("Jobs without the annotation are not affected")
	if err := d.podObserver.awaitRuns(ctx, "before has run", func(runs []*run) bool { return ended(runs, "before") == 1 }); err != nil {
		return err
	}
	printNote("   The other replica takes over.")
	if err := d.podObserver.awaitRuns(ctx, "after has run", func(runs []*run) bool { return ended(runs, "after") == 1 }); err != nil {
		return err
	}
	printGuarantee("the holder finished, and then the next Job started")
	return nil
}

func (d *demo) awaitCronJobs(ctx context.Context) error {
	heading("The two CronJobs are due in the same second and run one at a time")
	ctx, cancel := context.WithTimeout(ctx, time.Minute+waitTimeout)
	defer cancel()
	if err := d.podObserver.awaitRuns(ctx, "both CronJobs have run", func(runs []*run) bool {
		return ended(runs, "invoices-") > 0 && ended(runs, "payments-") > 0
	}); err != nil {
		return err
	}
	return d.kubectl(ctx, "get", "jobs", "-n", namespace)
}

// summary prints the observations, and fails if a guarantee was violated.
func (d *demo) summary(took time.Duration) error {
	heading("Summary")
	a := d.podObserver
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, violations := range a.violations {
		fmt.Printf("   %s %s\n", red("WRONG"), violations)
	}
	if len(a.violations) > 0 {
		return errors.New("a guarantee was violated")
	}
	first, last := a.runs[0].token, a.runs[len(a.runs)-1].token
	printGuarantee("%d gated Jobs ran without overlapping", len(a.runs))
	printGuarantee("fencing tokens increased with every run, from %d to %d", first, last)
	printGuarantee("every bypass attempt was rejected, and the controller crash lost no state")
	printNote("   It took %s.", took.Round(time.Second))
	return nil
}
