package main

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	product "github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// Most turns are short. Some last longer than a lease. So they are renewed, and faults can
// hit them.
const (
	shortPause, shortTurn = 3 * time.Millisecond, 60
	longPause, longTurn   = 80 * time.Millisecond, 120
)

// request is what a turn asks for.
type request struct {
	lock    string // its name, or those of several with commas between them
	permits int    // 0: Exclusive
	local   int    // the process whose goroutines pass on their hold; 0: they don't
	work    string // must succeed only once; "": it may be done again
}

// hold is a hold of a lock, however it was granted.
type hold interface {
	token() int64
	slots() string
	// sure returns the time of history.Now until which the holder may rely on the hold. If
	// ok is false, the holder must stop.
	sure() (until int64, ok bool)
	// release returns history.Taken if there was nothing to release, and "" otherwise. done
	// says that the work that must succeed only once has succeeded.
	release(ctx context.Context, done bool) (why string)
}

// worker takes one turn after the other.
type worker struct {
	id        string
	notes     *history.Recorder
	registers *registers
	dice      *faults.Dice
	turn      int
	slow      bool // all its turns are long
}

func newWorker(o options, name string, registers *registers) (*worker, error) {
	notes, err := history.NewRecorder(o.histories, name)
	if err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%s-%d", name, notes.Life)
	stream := fnv.New64()
	_, _ = stream.Write([]byte(id))
	return &worker{id: id, notes: notes, registers: registers, dice: faults.NewDice(o.seed, stream.Sum64())}, nil
}

func (w *worker) note(e history.Event) {
	e.Turn = w.turn
	w.notes.Note(e)
}

// take takes one turn at a lock, in a random way.
func (w *worker) take(ctx context.Context, ways *ways, lock string) {
	w.turn++
	r := request{lock: lock, permits: max(0, w.dice.UpTo(5)-2), work: history.Work(lock)} // mostly Exclusive
	acquire := ways.wait
	switch n := w.dice.UpTo(16); {
	case n == 4:
		acquire = ways.claim
	case n == 5:
		acquire = ways.claimIfFree
	case history.Several(lock):
		acquire = ways.all
	case n < 4:
		acquire = ways.try
	case lock == history.Desk:
		r.permits, r.local, acquire = 0, os.Getpid(), ways.inTurns
	}
	if history.IsHeldForLong(lock) {
		r.permits = 0
	}
	if history.Several(lock) {
		r.permits = min(r.permits, 1) // of each
	}
	if r.work != "" {
		r.permits, acquire = 0, ways.wait
	}
	w.note(history.Event{What: history.Asks, Lock: lock, Permits: r.permits, Local: r.local, Work: r.work})
	h, err := acquire(ctx, r)
	if err != nil {
		why := err.Error()
		if errors.Is(err, product.ErrAlreadyDone) {
			why = history.Known
		}
		w.note(history.Event{What: history.Refused, Why: why})
		faults.Pause(ctx, w.dice.Duration(200*time.Millisecond))
		return
	}
	w.use(ctx, h, r)
}

// use is a turn after the grant. It returns false if the work was not done to the end.
func (w *worker) use(ctx context.Context, h hold, r request) (done bool) {
	w.note(history.Event{What: history.Granted, Token: h.token(), Slots: h.slots()})
	done = w.work(ctx, h, r)
	ending := history.Event{What: history.Releases}
	if done {
		ending.Work = r.work
	}
	w.note(ending)
	w.note(history.Event{What: history.Released, Why: h.release(ctx, ending.Work != "")})
	return done
}

// registers returns the registers that a holder has for itself: one for each slot, or that of
// each lock.
func (r request) registers(h hold) (all []string) {
	if h.slots() != "" && !history.Several(r.lock) {
		for slot := range strings.SplitSeq(h.slots(), ",") {
			all = append(all, history.Slot(r.lock, slot))
		}
	} else if r.permits == 0 {
		all = strings.Split(r.lock, ",")
	}
	return all
}

// work writes a few times. Mostly, it checks its hold before. If it doesn't check, or is
// stopped after that, it may write while another one holds the lock.
func (w *worker) work(ctx context.Context, h hold, r request) (done bool) {
	registers, careless, pause, steps := r.registers(h), w.dice.OneIn(3), shortPause, shortTurn
	if history.IsHeldForLong(r.lock) {
		pause, steps = longPause, 2*longTurn
	} else if w.slow || w.dice.OneIn(5) {
		pause, steps = longPause, longTurn
	}
	for step := range 1 + w.dice.UpTo(steps) {
		until, sure := h.sure()
		if sure {
			w.note(history.Event{What: history.Sure, Until: until})
		} else if !careless {
			return false
		}
		if len(registers) > 0 {
			w.write(ctx, registers[step%len(registers)], h.token(), fmt.Sprintf("%s/%d/%d", w.id, w.turn, step))
		}
		faults.Pause(ctx, w.dice.Duration(pause))
	}
	return true
}

func (w *worker) write(ctx context.Context, register string, token int64, value string) {
	w.note(history.Event{What: history.Writes, Register: register, Value: value})
	before, err := w.registers.write(context.WithoutCancel(ctx), register, token, value)
	why := ""
	if errors.Is(err, fence.ErrStaleToken) {
		why = history.Stale
	} else if err != nil {
		why = err.Error()
	}
	w.note(history.Event{What: history.Written, Before: before, Why: why})
}
