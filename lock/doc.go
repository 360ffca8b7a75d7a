// Package lock is for programs that take a DistLock: a lock in a Kubernetes cluster,
// kept by its API server, with a fencing token for each holder.
//
//	locks, err := lock.NewClient(nil) // in a pod, or with a kubeconfig
//	...
//	err = locks.Do(ctx, "nightly", func(ctx context.Context, h *lock.Hold) error {
//		return store.Write(ctx, report, h.Token())
//	}, lock.Wait(time.Minute))
//
// Create the lock once, as any other object, with an empty spec:
//
//	apiVersion: distlock.dev/v1alpha1
//	kind: DistLock
//	metadata: {name: nightly}
//
// # What a hold is
//
// A hold has a lease. It is renewed in the background every third of its lease. When that
// fails for too long, the hold ends: its context ends a margin (a tenth of the lease, at
// least 250 ms) before anybody else may take the lock. The holder counts from when it sent
// the last renewal that succeeded. It counts on its monotonic and on its wall clock, and
// believes the one that says more. No clock is compared with that of another machine; they
// only have to go at the same rate, to within the margin.
//
// A lease alone cannot stop a process that stands still (garbage collection, a frozen
// machine, a signal) and wakes up after its lease: it may write before it looks. So hand
// Hold.Token to what you write to, and let that refuse lower tokens than it has seen.
// Package fence does it for databases and for Kubernetes objects.
//
// # Waiting
//
// Acquire takes a free lock with one write. Where the lock is held it takes a place in
// the queue, a LockClaim, and is woken when its turn comes: first come, first served,
// across programs, Jobs and LockClaims. It also works while DistLock's controller is
// away, but then the order may be broken, and waiting may take longer. A request that
// ends, for whatever reason, gives up its place. The option OnWait tells the program which
// place that is, and who holds the lock.
//
// The places of a process that was killed are deleted with its pod. Where there is no pod,
// the first of them is granted the lock in its turn, and when that lease has run out, all
// places of the process are gone. The same happens to a process that is cut off for so
// long; it then waits again.
//
// # Permissions
//
// The program's service account needs the ClusterRole distlock-holder-role in its
// namespace, or a Role for the locks that it takes; see docs/operations/rbac.md.
package lock
