// Package lock provides distributed mutexes, semaphores and leader election with fencing tokens,
// stored in the Kubernetes API server.
//
// Create one [Client] per process, and run critical sections with [Client.Do]:
//
//	locks, err := lock.NewClient(nil) // in a pod, or with a kubeconfig
//	...
//	defer locks.Close(ctx)
//	err = locks.Do(ctx, lock.Key("orders", id), func(ctx context.Context, h *lock.Hold) error {
//		return store.Charge(ctx, id, h.Token())
//	}, lock.Wait(time.Minute))
//
// The DistLock must exist, or be a [Key] of one that has spec.perKey. The service account needs the
// ClusterRole distlock-holder-role in the lock's namespace. Unit tests need neither: see package
// [github.com/distlock-dev/distlock/lock/locktest].
//
// # Start here
//
// Most programs need only these:
//
//   - [NewClient] and [Client.Close], once per process
//   - [Client.Do] with [Wait], to run a function under a lock
//   - [Client.TryDo], to skip work that the next run makes up for, such as a poll
//   - [Key], to lock one order, user or other entity
//   - [Hold.Token], to let the protected resource reject an earlier holder
//   - [Client.Lead], to keep one replica active
//
// # Leases
//
// A [Hold] renews its lease in the background, every third of the lease duration. If renewals keep
// failing, its context is canceled before another client can acquire the lock, with a margin of a
// tenth of the lease and at least 250 ms. Clocks on different machines only need to run at the same
// rate, within that margin.
//
// A paused process can resume after its lease has expired and write before it notices. Pass
// [Hold.Token] to the protected resource and reject stale tokens there; see package
// [github.com/distlock-dev/distlock/fence].
//
// # Waiting
//
// Acquiring a free lock takes one write. Otherwise the client queues with a LockClaim, in FIFO order
// with Jobs and other clients. An existing lock can also be acquired while the controller is
// unavailable, but more slowly and out of order. A waiting client renews one of its claims, so that the
// controller removes the waiters of a crashed process within 70 seconds.
//
// # Errors and deadlines
//
// [ErrHeld] means that the client observed the lock to be held. [ErrUnavailable] means that the lock's
// state is unknown, so do not assume that another process is doing the work. From Do, both mean that the
// callback did not run, except within [ErrNotRecorded]; see [CallbackError].
//
// Every call returns within about half a second of its context's deadline, except that Do and Lead wait for
// their callback. The call uses that time to leave the queue or release the lock. If the API server is
// unavailable, this cleanup continues in the background.
package lock
