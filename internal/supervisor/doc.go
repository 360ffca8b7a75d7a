// Package supervisor runs a command under a hold. It stops the command's processes before the hold
// ends, forwards signals, and shares the terminal as a shell would.
package supervisor
