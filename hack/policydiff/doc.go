// Package policydiff shows every change in the behavior of the admission policies, as apidiff does for the Go API. Its tests
// evaluate the policies of the previous release and today's on generated requests, with the API server's libraries. They fail
// for a difference that intended.go does not declare.
//
// policies/README.md has the commands.
package policydiff
