package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// compactionInterval is the default of kube-apiserver's flag --etcd-compaction-interval.
const compactionInterval = 5 * time.Minute

// storageTimeout is long enough for every request to be served. One that timed out would write without adding a section.
const storageTimeout = 2 * time.Minute

// measureStorage measures what a section writes to etcd, on a busy mutex and on a full semaphore.
func measureStorage(ctx context.Context, s *testbed) error {
	if _, err := s.prepareApplications(ctx); err != nil {
		return err
	}
	semaphore := fullSemaphore
	semaphore.clients = fewClients
	return errors.Join(
		s.recordStorage(ctx, "Storage, mutex, 6 callers", mutexApplication, trial{clients: 6, callers: 6}),
		s.recordStorage(ctx, "Storage, mutex, 30 callers", mutexApplication, trial{clients: 30, callers: 30}),
		s.recordStorage(ctx, "Storage, semaphore", semaphoreApplication, semaphore),
	)
}

// recordStorage runs a trial, and records the revisions of DistLock's objects that etcd stores meanwhile.
func (s *testbed) recordStorage(ctx context.Context, row string, a application, t trial) (err error) {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{s.etcdURL}, Context: ctx})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, etcd.Close()) }()
	const prefix = "/registry/distlock.dev/"
	before, err := etcd.Get(ctx, prefix, clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	t.timeout = storageTimeout
	result, err := s.runTrial(ctx, a, t)
	if err != nil {
		return err
	}
	if result.Sections == 0 {
		return errBlocked
	}
	// The revisions are read afterwards, so that the measurement does not slow the trial. This marker ends them.
	marker := prefix + "benchmark-marker"
	if _, err := etcd.Put(ctx, marker, ""); err != nil {
		return err
	}
	written, err := sumRevisions(etcd.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(before.Header.Revision+1)), marker)
	if err != nil {
		return err
	}
	bytesPerSection := float64(written.bytes) / float64(result.Sections)
	s.record(row, "Sections per second", result.PerSecond)
	s.record(row, "Revisions per section", float64(written.revisions)/float64(result.Sections))
	s.record(row, "KB per section", bytesPerSection/1e3)
	s.record(row, "MB between two compactions", bytesPerSection*result.PerSecond*compactionInterval.Seconds()/1e6)
	return nil
}

// storage is the number of revisions, including deletions, and the size of their keys and values.
type storage struct{ revisions, bytes int }

// sumRevisions adds up the events of a watch that precede the one for the key marker.
func sumRevisions(responses clientv3.WatchChan, marker string) (sum storage, _ error) {
	for response := range responses {
		if err := response.Err(); err != nil {
			return sum, err
		}
		for _, e := range response.Events {
			if string(e.Kv.Key) == marker {
				return sum, nil
			}
			sum.revisions++
			sum.bytes += len(e.Kv.Key) + len(e.Kv.Value)
		}
	}
	return sum, errors.New("the watch on etcd ended early")
}
