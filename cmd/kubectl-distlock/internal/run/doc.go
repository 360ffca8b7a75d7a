// Package run implements kubectl distlock run.
//
// It holds the lock under a lease, through package lock, because its process lasts as long as the work. It can renew
// the lease and stop the command if the lock is lost, and a crash frees the lock. It needs no controller for a free lock.
// The acquire subcommand exits while the lock is held, so it uses a LockClaim without a lease instead.
package run
