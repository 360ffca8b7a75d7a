// Package integration has only tests. They run package controllers through its public API, on a real API server.
package integration
