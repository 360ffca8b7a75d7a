// Package lock provides distributed mutexes and semaphores with fencing tokens, stored in the
// Kubernetes API server.
//
//	locks, err := lock.NewClient(nil) // in a pod, or with a kubeconfig
//	...
//	err = locks.Do(ctx, "nightly", func(ctx context.Context, h *lock.Hold) error {
//		return store.Write(ctx, report, h.Token())
//	}, lock.Wait(time.Minute))
//
// The lock must exist:
//
//	apiVersion: distlock.dev/v1alpha1
//	kind: DistLock
//	metadata: {name: nightly}
//
// # Leases
//
// A [Hold] renews its lease in the background, every third of the lease duration. If renewals
// keep failing, its context is canceled before another client can acquire the lock, with a
// margin of a tenth of the lease and at least 250 ms. The holder measures the lease from when
// it sent the last successful renewal, on both its monotonic and wall clocks. Clocks on
// different machines only need to run at the same rate, within that margin.
//
// A paused process can resume after its lease has expired and write before it notices. Pass
// [Hold.Token] to the protected resource and reject stale tokens there; see package fence.
//
// # Waiting
//
// Acquiring a free lock takes one write. Otherwise the client queues with a LockClaim, in FIFO
// order with Jobs and other clients. Acquisition also works while the controller is
// unavailable, but can be slower and out of order. A request that ends leaves the queue.
//
// A crashed process's claims are deleted with its pod. Outside a pod, its first claim is
// granted, and all its claims are removed when that lease expires. A process that was only
// partitioned then queues again.
//
// # Permissions
//
// The service account needs the ClusterRole distlock-holder-role in the lock's namespace, or a
// Role for specific locks; see docs/operations/rbac.md.
package lock
