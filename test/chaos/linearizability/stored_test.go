package linearizability

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// readStoredVersions returns every version of the namespace's locks, Jobs and pods that was ever
// stored. It reads them from etcd, because a restarted API server doesn't know the old
// ones. Etcd must not have been compacted.
func readStoredVersions(ctx context.Context, etcd, namespace string) ([]invariants.Version, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{etcd}, Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	var all []invariants.Version
	for _, kind := range []string{"distlock.dev/distlocks", "jobs", "pods"} {
		versions, err := storedOf(ctx, c, "/registry/"+kind+"/"+namespace+"/")
		if err != nil {
			return nil, fmt.Errorf("reading what etcd has stored of %s: %w", kind, err)
		}
		all = append(all, versions...)
	}
	return all, nil
}

func storedOf(ctx context.Context, c *clientv3.Client, prefix string) ([]invariants.Version, error) {
	now, err := c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // etcd sends progress notifications only to a watch that has caught up
		for faults.Pause(ctx, 50*time.Millisecond) {
			_ = c.RequestProgress(ctx)
		}
	}()
	decoder := serializer.NewCodecFactory(env.Scheme()).UniversalDeserializer()
	var all []invariants.Version
	for answer := range c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithPrevKV()) {
		if err := answer.Err(); err != nil {
			return nil, err
		}
		for _, e := range answer.Events {
			kv, deleted := e.Kv, e.Type == clientv3.EventTypeDelete
			if deleted {
				kv = e.PrevKv
			}
			o, _, err := decoder.Decode(kv.Value, nil, nil)
			if err != nil {
				return nil, err
			}
			object := o.(client.Object)
			object.SetResourceVersion(strconv.FormatInt(e.Kv.ModRevision, 10))
			all = append(all, invariants.Version{Object: object, Deleted: deleted})
		}
		if answer.IsProgressNotify() && answer.Header.Revision >= now.Header.Revision {
			return all, nil
		}
	}
	return nil, errors.Join(ctx.Err(), errors.New("the watch ended"))
}
