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

// Most turns are short. Some outlast a lease, so that faults can affect their renewals.
const (
	shortPause, shortTurn = 6 * time.Millisecond, 30
	longPause, longTurn   = 160 * time.Millisecond, 60
	burstTurn             = 4
)

// request describes the request of a turn.
type request struct {
	name    string // of the turn
	lock    string // one or more names, separated by commas
	permits int    // 0 for Exclusive
	local   int    // the process whose local turns share the hold, or 0
	work    string // the run-once work, or empty
}

// hold is the interface of a hold, for every client API.
type hold interface {
	token() int64
	slots() string
	// validUntil returns the end of the hold's validity, on the clock of history.Now. If ok is false, the holder must
	// stop.
	validUntil() (until int64, ok bool)
	// release returns history.Taken if the hold no longer existed, and "" otherwise. done marks the run-once work as
	// successful.
	release(ctx context.Context, done bool) (why string)
}

// worker takes turns sequentially.
type worker struct {
	id        string
	recorder  *history.Recorder
	registers *registers
	rand      *faults.Rand
	turn      int
	slow      bool // all its turns are long
}

func newWorker(o options, name string, registers *registers) (*worker, error) {
	recorder, err := history.NewRecorder(o.histories, name)
	if err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%s-%d", name, recorder.Incarnation)
	stream := fnv.New64()
	_, _ = stream.Write([]byte(id))
	return &worker{id: id, recorder: recorder, registers: registers, rand: faults.NewRand(o.seed, stream.Sum64())}, nil
}

func (w *worker) record(e history.Event) {
	e.Turn = w.turn
	w.recorder.Record(e)
}

// runTurn takes one turn with a random client API.
func (w *worker) runTurn(ctx context.Context, clientAPIs *clientAPIs, lock string) {
	w.turn++
	r := request{name: history.TurnName(w.id, w.turn), lock: lock, permits: max(0, w.rand.IntN(5)-2), work: history.Work(lock)} // mostly Exclusive
	acquire := clientAPIs.wait
	switch n := w.rand.IntN(16); {
	case n == 4:
		acquire = clientAPIs.claim
	case n == 5:
		acquire = clientAPIs.claimIfFree
	case history.IsMultiLock(lock):
		acquire = clientAPIs.acquireAll
	case n < 4:
		acquire = clientAPIs.try
	case lock == history.LocalTurnsLock:
		r.permits = 0
		r.local = os.Getpid()
		acquire = clientAPIs.localTurns
	}
	if history.HasLongHolds(lock) {
		r.permits = 0
	}
	if lock == history.SlotsLock && !w.rand.OneIn(3) {
		r.permits = 1
	}
	if history.IsMultiLock(lock) {
		r.permits = min(r.permits, 1) // of each
	}
	if r.work != "" {
		r.permits = 0
		acquire = clientAPIs.wait
	}
	w.runRequest(ctx, r, acquire)
}

// runRequest records a request and its outcome, and runs the turn if it is granted.
func (w *worker) runRequest(ctx context.Context, r request, acquire func(context.Context, request) (hold, error)) {
	w.record(history.Event{Type: history.Requested, Lock: r.lock, Permits: r.permits, Local: r.local, Work: r.work})
	h, err := acquire(ctx, r)
	if err != nil {
		why := err.Error()
		if errors.Is(err, product.ErrAlreadyDone) {
			why = history.AlreadyDone
		}
		w.record(history.Event{Type: history.Refused, Reason: why})
		faults.Pause(ctx, w.rand.Duration(200*time.Millisecond))
		return
	}
	w.runCriticalSection(ctx, h, r)
}

// runCriticalSection runs a granted turn, and reports whether its work completed.
func (w *worker) runCriticalSection(ctx context.Context, h hold, r request) (done bool) {
	w.record(history.Event{Type: history.Granted, Token: h.token(), Slots: h.slots()})
	done = w.work(ctx, h, r)
	ending := history.Event{Type: history.ReleaseRequested}
	if done {
		ending.Work = r.work
	}
	w.record(ending)
	w.record(history.Event{Type: history.Released, Reason: h.release(ctx, ending.Work != "")})
	return done
}

// registers returns the registers that the hold protects: one per slot, or one per lock.
func (r request) registers(h hold) (all []string) {
	if h.slots() != "" && !history.IsMultiLock(r.lock) {
		for slot := range strings.SplitSeq(h.slots(), ",") {
			all = append(all, history.Slot(r.lock, slot))
		}
	} else if r.permits == 0 {
		all = strings.Split(r.lock, ",")
	}
	return all
}

// work writes to the register a few times, usually after checking its hold. It can write without the lock if it skips
// the check, or is frozen after it.
func (w *worker) work(ctx context.Context, h hold, r request) (done bool) {
	registers, careless, pause, steps := r.registers(h), w.rand.OneIn(3), shortPause, shortTurn
	switch {
	case r.lock == history.BurstLock:
		steps = burstTurn
	case history.HasLongHolds(r.lock):
		pause, steps = longPause, 2*longTurn
	case w.slow || w.rand.OneIn(5):
		pause, steps = longPause, longTurn
	}
	for step := range 1 + w.rand.IntN(steps) {
		until, validUntil := h.validUntil()
		if validUntil {
			w.record(history.Event{Type: history.Confirmed, Until: until})
		} else if !careless {
			return false
		}
		if len(registers) > 0 {
			w.write(ctx, registers[step%len(registers)], h.token(), fmt.Sprintf("%s/%d/%d", w.id, w.turn, step))
		}
		faults.Pause(ctx, w.rand.Duration(pause))
	}
	return true
}

func (w *worker) write(ctx context.Context, register string, token int64, value string) {
	w.record(history.Event{Type: history.WriteStarted, Register: register, Value: value})
	before, err := w.registers.write(context.WithoutCancel(ctx), register, token, value)
	why := ""
	if errors.Is(err, fence.ErrStaleToken) {
		why = history.StaleToken
	} else if err != nil {
		why = err.Error()
	}
	w.record(history.Event{Type: history.Written, Before: before, Reason: why})
}
