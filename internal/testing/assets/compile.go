package assets

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"
)

// Compile fills the build cache for packages of the main module, and reports its progress to log. The error has the
// compiler's last lines.
func Compile(ctx context.Context, log io.Writer, packages ...string) error {
	root, err := Root()
	if err != nil {
		return err
	}
	c := &cache{source: root, programs: programs{name: "packages " + strings.Join(packages, " and ")}}
	now := time.Now()
	p := &progress{log: log, startTime: now, lastReport: now} // with a warm cache, there is nothing to report
	_, _ = fmt.Fprintln(log, "assets: compiling DistLock, which takes a few minutes the first time")
	listed, err := c.run(ctx, p, append([]string{"list", "-buildvcs=false", "-deps"}, packages...)...)
	if err != nil {
		return err
	}
	p.total = bytes.Count(listed, []byte("\n"))
	_, err = c.run(ctx, p, append([]string{"build", "-v", "-buildvcs=false"}, packages...)...)
	return err
}
