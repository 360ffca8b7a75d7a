package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// workload is the work of one process.
type workload struct {
	dir           string
	runTimes      durations
	linger        time.Duration
	exhaustMemory bool
}

// work returns when the work is done, or a configured delay after ctx has ended.
func (s *workload) work(ctx context.Context, lock string, token int64) error {
	who, err := os.Hostname()
	if err != nil {
		return err
	}
	run, err := guard.Runs(s.dir, lock, token)
	if err != nil {
		return err
	}
	g, err := guard.Enter(s.dir, lock, who, token)
	if err != nil {
		return err
	}
	if s.exhaustMemory && run == 0 {
		exhaustMemory()
	}
	select {
	case <-time.After(s.runTimes.forRun(run)):
	case <-ctx.Done():
		err = g.Record(guard.Signaled)
		<-time.After(s.linger)
	}
	return errors.Join(err, g.Leave())
}

// exhaustMemory allocates memory until the process is killed, up to a safety limit.
func exhaustMemory() {
	const piece = 1 << 20
	for kept := [][]byte{}; len(kept) < 1<<10; {
		b := make([]byte, piece)
		for i := 0; i < piece; i += 4096 {
			b[i] = 1
		}
		kept = append(kept, b)
	}
}

// durations are the durations of successive runs. The last applies to all further runs.
type durations []time.Duration

func (d *durations) add(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		one, err := time.ParseDuration(text)
		if err != nil {
			return err
		}
		*d = append(*d, one)
	}
	return nil
}

func (d durations) forRun(run int) time.Duration {
	if len(d) == 0 {
		return time.Second
	}
	return d[min(run, len(d)-1)]
}
