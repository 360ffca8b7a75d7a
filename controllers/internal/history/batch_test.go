package history

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var start = time.Date(2026, 12, 22, 3, 0, 0, 0, time.UTC)

// watchedLock simulates a lock and the watch on it.
type watchedLock struct {
	t          *testing.T
	lock       *v1alpha1.DistLock
	now        time.Time
	arrivals   map[string]time.Time // when each wait started
	grantTimes map[string]time.Time
}

func newLock(t *testing.T) *watchedLock {
	return &watchedLock{t: t, now: start, arrivals: map[string]time.Time{}, grantTimes: map[string]time.Time{}, lock: &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger", ResourceVersion: "100", CreationTimestamp: metav1.NewTime(start.Add(-time.Hour))},
	}}
}

// write advances the clock, stores the protocol's decision, and delivers it to all watchers.
func (w *watchedLock) write(after time.Duration, decide func(protocol.State) (protocol.State, error), watching ...*batch) {
	w.t.Helper()
	w.now = w.now.Add(after)
	before := w.lock
	s, err := protocol.StateOf(before)
	if err == nil {
		s, err = decide(s)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.lock = before.DeepCopy()
	w.lock.Status = s.Status
	w.lock.ResourceVersion = strconv.FormatInt(s.Version+3, 10)
	var changes []metrics.HoldChange
	for _, h := range before.Status.Holders {
		if !slices.ContainsFunc(w.lock.Status.Holders, func(o v1alpha1.Hold) bool { return o.FencingToken == h.FencingToken }) {
			changes = append(changes, metrics.HoldChange{Owner: h.Owner, Holder: attribution.HistoryNameOf(h.Owner, h.Ref), Token: h.FencingToken, Since: w.grantTimes[h.Owner], Waited: w.arrivals[h.Owner], Ending: protocol.Released})
		}
	}
	for _, h := range w.lock.Status.Holders {
		if h.FencingToken > before.Status.FencingToken {
			w.grantTimes[h.Owner] = w.now
			changes = append(changes, metrics.HoldChange{Owner: h.Owner, Holder: attribution.HistoryNameOf(h.Owner, h.Ref), Token: h.FencingToken, Since: w.now, Waited: w.arrivals[h.Owner]})
		}
	}
	for _, b := range watching {
		b.observe(before, w.lock, changes, w.now)
	}
}

func (w *watchedLock) grant(after time.Duration, owner string, watching ...*batch) {
	w.t.Helper()
	w.write(after, func(s protocol.State) (protocol.State, error) {
		return s.Grant(protocol.NewWaiter(s.Spec, owner, nil, nil, nil, nil), w.now)
	}, watching...)
}

func (w *watchedLock) release(after time.Duration, watching ...*batch) {
	w.t.Helper()
	w.write(after, func(s protocol.State) (protocol.State, error) {
		h := s.Status.Holders[0]
		return s.Release(h.Owner, h.FencingToken, 0, w.now)
	}, watching...)
}

// summarize summarizes each hold in a history as its holder, outcome and minutes.
func summarize(h *v1alpha1.LockHistory) string {
	var all []string
	for _, t := range h.Turns {
		s := strings.TrimSpace(t.Holder + " " + t.State)
		if t.Turns > 0 {
			s += fmt.Sprintf(" %d", t.Turns)
		}
		if t.Until != nil {
			s += fmt.Sprintf(" %.0fm", t.Until.Sub(t.HeldSince.Time).Minutes())
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

func want(t *testing.T, h *v1alpha1.LockHistory, want string) {
	t.Helper()
	if got := summarize(h); got != want {
		t.Errorf("recorded: %s\nwant:     %s", got, want)
	}
}

// A history records both waits and holds.
func TestHistory_WaitersAndHolders(t *testing.T) {
	w, h, b := newLock(t), &v1alpha1.LockHistory{}, &batch{}
	w.grant(0, "export", b)
	b.addTo(h, start, w.now)
	want(t, h, "export Holding")
	w.arrivals["invoices"] = w.now
	b = &batch{}
	w.release(40*time.Minute, b)
	w.grant(0, "invoices", b)
	w.release(12*time.Minute, b)
	b.addTo(h, start, w.now)
	want(t, h, "export Released 40m, invoices Released 12m")
	if last := h.Turns[1]; last.WaitingSince == nil || !last.WaitingSince.Time.Equal(start) || h.RecordedSince != w.lock.CreationTimestamp {
		t.Errorf("invoices waited since %v, recorded since %v", last.WaitingSince, h.RecordedSince)
	}
}

// Entries that are already stored are not stored again.
func TestHistory_NoDuplicates(t *testing.T) {
	w, h, b, other := newLock(t), &v1alpha1.LockHistory{}, &batch{}, &batch{}
	w.grant(0, "a", b, other)
	w.release(time.Minute, b, other)
	b.addTo(h, start, w.now)
	if b.addTo(h, start, w.now) || other.addTo(h, start, w.now) {
		t.Error("the same is stored again")
	}
	w.grant(time.Minute, "b", other)
	w.release(time.Minute, other)
	other.addTo(h, start, w.now)
	want(t, h, "a Released 1m, b Released 1m")
}

// Merged holds are not recorded twice if another replica has already stored some of them.
func TestHistory_PartialDuplicateBecomesGap(t *testing.T) {
	w, h, b, other := newLock(t), &v1alpha1.LockHistory{}, &batch{}, &batch{}
	for i := range 10 * maxPending {
		w.grant(time.Second, fmt.Sprint(i), b, other)
		w.release(time.Second, b, other)
		if i == 5*maxPending {
			b.addTo(h, start, w.now)
		}
	}
	other.addTo(h, start, w.now)
	if n := countHolds(h); n > 10*maxPending || !strings.Contains(summarize(h), "Gap") {
		t.Errorf("%d holds in: %s", n, summarize(h))
	}
}

func countHolds(h *v1alpha1.LockHistory) (n int64) {
	for _, t := range h.Turns {
		switch t.State {
		case v1alpha1.TurnsSummedUp:
			n += t.Turns
		case v1alpha1.TurnsMissing:
		default:
			n++
		}
	}
	return n
}

// A new leader records a gap only where entries might be missing.
func TestHistory_GapOnlyWhereEntriesMayBeMissing(t *testing.T) {
	recorded := func() (*watchedLock, *v1alpha1.LockHistory) {
		w, h, b := newLock(t), &v1alpha1.LockHistory{}, &batch{}
		w.grant(0, "a", b)
		b.addTo(h, start, start.Add(time.Minute))
		return w, h
	}
	w, h := recorded() // only the queue has changed meanwhile
	w.write(time.Minute, func(s protocol.State) (protocol.State, error) { s.Status.Waiting = 3; return s, nil })
	b := &batch{}
	w.release(10*time.Minute, b)
	b.addTo(h, start.Add(5*time.Minute), w.now)
	want(t, h, "a Released 11m")

	w, h = recorded() // a has ended, and b has acquired and released the lock
	w.release(time.Minute)
	w.grant(time.Minute, "b")
	w.release(time.Minute)
	b = &batch{}
	w.grant(10*time.Minute, "c", b)
	b.addTo(h, start.Add(5*time.Minute), w.now)
	want(t, h, "a Unknown 5m, Gap 4m, c Holding")
}

// An interrupted watch does not record an end that it did not observe.
func TestHistory_InterruptedWatch(t *testing.T) {
	w, b := newLock(t), &batch{}
	w.grant(0, "a", b)
	before := w.lock
	w.release(time.Minute)
	w.grant(time.Minute, "b")
	w.release(time.Minute)
	w.grant(time.Minute, "c")
	b.observe(before, w.lock, []metrics.HoldChange{
		{Owner: "a", Holder: "a", Token: before.Status.FencingToken, Since: start, Ending: protocol.Released},
		{Owner: "c", Holder: "c", Token: w.lock.Status.FencingToken, Since: w.now},
	}, w.now)
	h := &v1alpha1.LockHistory{}
	b.addTo(h, start, w.now)
	want(t, h, "a Unknown 4m, c Holding")
}

// A hub's token is a version of another cluster, so it is no sign of an interrupted watch.
func TestHistory_HandoverWithTokenOfHub(t *testing.T) {
	w, b := newLock(t), &batch{}
	w.grant(0, "a", b)
	w.lock.Spec.Hub = &v1alpha1.Hub{Name: "central"}
	w.write(time.Minute, func(s protocol.State) (protocol.State, error) {
		s.Status.FencingToken = 9000
		s.Status.Holders = []v1alpha1.Hold{{Owner: "b", Mode: v1alpha1.Exclusive, FencingToken: 9000}}
		return s, nil
	}, b)
	h := &v1alpha1.LockHistory{}
	b.addTo(h, start, w.now)
	want(t, h, "a Released 1m, b Holding")
}

// If a lock changes hands hundreds of times a second, every hold is counted, and long holds keep their own entries.
func TestHistory_HotLockStaysSmall(t *testing.T) {
	w, h, turns := newLock(t), &v1alpha1.LockHistory{}, int64(0)
	for minute := range 200 {
		b := &batch{}
		for i := range 300 {
			w.grant(time.Millisecond, fmt.Sprint("worker-", i%10), b)
			w.release(time.Millisecond, b)
			turns++
		}
		if minute == 100 {
			w.grant(0, "slow", b)
			w.release(30*time.Minute, b)
			turns++
		}
		if len(b.entries) > maxPending {
			t.Fatalf("%d holds in memory", len(b.entries))
		}
		w.now = w.now.Add(59 * time.Second)
		b.addTo(h, start, w.now)
	}
	if len(h.Turns) > maxStored || countHolds(h) != turns {
		t.Errorf("%d entries with %d of %d holds", len(h.Turns), countHolds(h), turns)
	}
	if !strings.Contains(summarize(h), "slow Released 30m") {
		t.Errorf("the long hold is missing: %s", summarize(h))
	}
}

// A history is limited in size and age.
func TestHistory_BoundedBySizeAndAge(t *testing.T) {
	w, h := newLock(t), &v1alpha1.LockHistory{}
	for i := range 3 * maxStored {
		b := &batch{}
		w.arrivals[fmt.Sprint(i)] = w.now
		owner := fmt.Sprintf("Job/invoices-%d", 29381230+i)
		w.arrivals[owner] = w.now
		w.grant(time.Hour, owner, b)
		w.release(time.Hour, b)
		b.addTo(h, start, w.now)
	}
	text, err := json.Marshal(h)
	if err != nil || len(text) > 12<<10 {
		t.Errorf("%d bytes, error %v", len(text), err)
	}
	t.Logf("%d holds in %d bytes", len(h.Turns), len(text))
	if oldest := w.now.Sub(h.Turns[0].Until.Time); oldest > maxAge || h.RecordedSince.Time.Before(w.now.Add(-maxAge-24*time.Hour)) {
		t.Errorf("the oldest hold ended %s ago, and holds are recorded since %s", oldest, h.RecordedSince)
	}
}
