// Package importer applies exported locks to a cluster, the destination.
//
// An import has two stages. The first handles the locks that users have created, including the parents of per-key locks.
// A key that is created from then on starts above its parent's new token. The second stage therefore lists the
// destination again, and handles the keys that exist there or in the file.
//
// Each lock is created if it is missing, and gets at most one conditional write of its status, which only raises the token
// and adds records. An import can therefore be interrupted at any point, and repeated.
package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// batchSize is the number of locks that are written concurrently.
	batchSize = 10
	// progressInterval is the number of locks between two reports of progress.
	progressInterval = 1000
	// pageSize is the number of locks in one response to a list request.
	pageSize = 500
)

// lockSet contains locks by their namespace and name.
type lockSet map[types.NamespacedName]*v1alpha1.DistLock

func newLockSet(locks []*v1alpha1.DistLock) lockSet {
	set := lockSet{}
	for _, l := range locks {
		set[client.ObjectKeyFromObject(l)] = l
	}
	return set
}

// session is one run of Import.
type session struct {
	plugin *cli.Plugin
	client client.Client

	imported  lockSet // the locks of the first stage, as they were written
	processed int
	failed    int
	exitCode  int // of the first failure
}

// Export is the content of a file of locks.
type Export struct {
	// Locks are the locks to import. Each has the namespace to import it into.
	Locks []*v1alpha1.DistLock
	// LeftOut are the other locks. They count only for the unit of the tokens, because a multi-lock request may have copied
	// one of their tokens to an imported lock after the export.
	LeftOut []*v1alpha1.DistLock
}

// Import applies an export to a cluster, and prints what it did with each lock. It goes on after the API server has
// rejected a lock, and then fails at the end. It stops at an outage.
func Import(ctx context.Context, c *cli.Cluster, export Export) error {
	unthrottled, err := newClient(c)
	if err != nil {
		return err
	}
	s := &session{plugin: c.Plugin, client: unthrottled, imported: lockSet{}}
	namespaces := sets.New[string]()
	for _, l := range export.Locks {
		namespaces.Insert(l.Namespace)
	}
	stored, err := s.list(ctx, namespaces)
	if err != nil {
		return err
	}
	greatest := stored.version
	for _, l := range slices.Concat(export.Locks, export.LeftOut, stored.locks) {
		greatest = max(greatest, l.Status.FencingToken, l.Spec.MinFencingToken, versionOf(l.ResourceVersion))
	}
	p := newPlan(export.Locks, protocol.TimeToken(time.Now(), greatest))
	if err := s.runAll(ctx, "locks", p.lockSteps(newLockSet(stored.locks))); err != nil {
		return err
	}
	if stored, err = s.list(ctx, namespaces); err != nil {
		return fmt.Errorf("listing the keys: %w; run the import again", err)
	}
	steps, orphans := p.keySteps(newLockSet(stored.locks), s.imported)
	if err := s.runAll(ctx, "keys", steps); err != nil {
		return err
	}
	if orphans > 0 {
		s.plugin.Report(fmt.Errorf("%d of the keys were left out, because their parents were not imported", orphans))
	}
	if s.failed+orphans > 0 {
		return cli.ExitWith(cmp.Or(s.exitCode, cli.ExitFailed), "%d of %d locks were not imported: correct the errors, and run the import again before any workload uses those locks",
			s.failed+orphans, s.processed+orphans)
	}
	return nil
}

// newClient returns a client that only batchSize limits. At the plugin's usual rate, 10,000 keys would take minutes.
func newClient(c *cli.Cluster) (client.Client, error) {
	config := rest.CopyConfig(c.Config)
	config.QPS = -1
	httpClient, _, err := cli.NewHTTPClient(config)
	if err != nil {
		return nil, err
	}
	return client.New(config, client.Options{HTTPClient: httpClient, Scheme: cli.Scheme, DryRun: new(c.IsDryRun())})
}

// listing is what the destination has.
type listing struct {
	locks   []*v1alpha1.DistLock
	version int64 // the cluster's resourceVersion
}

// list reads the locks of the whole cluster, as raise does, or else those of the given namespaces.
func (s *session) list(ctx context.Context, namespaces sets.Set[string]) (listing, error) {
	all, err := s.listIn(ctx, "")
	if !apierrors.IsForbidden(err) {
		return all, err
	}
	for _, namespace := range sets.List(namespaces) {
		one, err := s.listIn(ctx, namespace)
		if err != nil {
			return all, err
		}
		all.locks = append(all.locks, one.locks...)
		all.version = max(all.version, one.version)
	}
	return all, nil
}

func (s *session) listIn(ctx context.Context, namespace string) (listing, error) {
	var found listing
	for next := ""; ; {
		page := &v1alpha1.DistLockList{}
		if err := s.client.List(ctx, page, client.InNamespace(namespace), client.Limit(pageSize), client.Continue(next)); err != nil {
			return listing{}, err
		}
		for i := range page.Items {
			found.locks = append(found.locks, &page.Items[i])
		}
		found.version = versionOf(page.ResourceVersion)
		next = page.Continue
		if next == "" {
			return found, nil
		}
	}
}

// versionOf returns a resourceVersion as a number, or zero if no token can derive from it.
func versionOf(resourceVersion string) int64 {
	version, _ := protocol.ParseVersion(resourceVersion)
	return version
}

// runAll runs the steps of one stage, and reports them in order. noun names them in the progress.
func (s *session) runAll(ctx context.Context, noun string, steps []step) error {
	done := 0
	for batch := range slices.Chunk(steps, batchSize) {
		outcomes := make([]outcome, len(batch))
		var running sync.WaitGroup
		for i := range batch {
			running.Go(func() { outcomes[i] = s.run(ctx, batch[i]) })
		}
		running.Wait()
		var stop error
		for i := range batch {
			stop = cmp.Or(stop, s.record(batch[i], outcomes[i]))
		}
		if stop != nil {
			return stop
		}
		done += len(batch)
		if done%progressInterval == 0 {
			s.plugin.Infof("processed %d of %d %s", done, len(steps), noun)
		}
	}
	return nil
}

// record counts and reports the outcome of a step. It fails if the import must stop.
func (s *session) record(st step, o outcome) error {
	s.processed++
	switch {
	case o.err == nil:
		if !st.isKey {
			s.imported[st.name] = o.after
		}
		return s.report(st, o)
	case cli.IsOutage(o.err):
		return fmt.Errorf("DistLock %s: %w; the import is incomplete, so run it again", st.name, o.err)
	}
	s.failed++
	s.exitCode = cmp.Or(s.exitCode, cli.ExitCode(o.err))
	s.plugin.Report(fmt.Errorf("DistLock %s: %w", st.name, o.err))
	return nil
}
