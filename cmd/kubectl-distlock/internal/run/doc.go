// Package run implements kubectl distlock run.
package run
