package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// shift is the work of one process.
type shift struct {
	dir    string
	lasts  durations
	linger time.Duration
	eat    bool
}

// work works. It returns when the work is done, or a while after ctx has ended.
func (s *shift) work(ctx context.Context, lock string, token int64) error {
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
	if s.eat && run == 0 {
		eat()
	}
	select {
	case <-time.After(s.lasts.of(run)):
	case <-ctx.Done():
		err = g.Note(guard.Told)
		<-time.After(s.linger)
	}
	return errors.Join(err, g.Leave())
}

// eat uses memory until the kernel kills this process. If nothing limits it, it doesn't use
// all memory.
func eat() {
	const piece = 1 << 20
	for kept := [][]byte{}; len(kept) < 1<<10; {
		b := make([]byte, piece)
		for i := 0; i < piece; i += 4096 {
			b[i] = 1
		}
		kept = append(kept, b)
	}
}

// durations has the durations of the first run, the second and so on. The last one is for
// all runs after that.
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

func (d durations) of(run int) time.Duration {
	if len(d) == 0 {
		return time.Second
	}
	return d[min(run, len(d)-1)]
}
