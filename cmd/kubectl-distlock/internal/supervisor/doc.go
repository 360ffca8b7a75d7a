// Package supervisor runs a command under a hold. It stops the command's processes before the hold
// ends, forwards signals, shares the terminal, and keeps the command stopped while it is stopped itself.
package supervisor
