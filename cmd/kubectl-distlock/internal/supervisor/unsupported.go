//go:build !unix

package supervisor

import (
	"errors"
	"io"
)

// RunAsInit is supported only on Unix.
func RunAsInit() (int, error) { return 0, errors.ErrUnsupported }

// Columns returns 0, because only Unix terminals are supported.
func Columns(io.Writer) int { return 0 }
