package protocol_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each row is a case of the rule "pods before the next".
func TestVerdict_Table(t *testing.T) {
	type (
		state   = protocol.JobState
		record  = protocol.JobRecord
		pods    = protocol.LivePods
		verdict = protocol.Verdict
	)
	const second, short, long = time.Second, protocol.ShortPodCreationGrace, protocol.PodCreationGrace
	withOutlook := func(j state) state {
		j.Pods = protocol.OutlookOf(j)
		return j
	}
	var (
		held    = &v1alpha1.Hold{FencingToken: 7}
		revoked = &v1alpha1.Hold{FencingToken: 7, RevokeTime: &metav1.MicroTime{}}
		regrant = &v1alpha1.Hold{FencingToken: 8, RevokeTime: &metav1.MicroTime{}}

		resumed            = withOutlook(state{Token: "7"})
		running            = withOutlook(state{Token: "7", Started: true, MaxPods: 2})
		full               = withOutlook(state{Token: "7", Started: true, MaxPods: 2, HasAllPods: true})
		stopping           = withOutlook(state{Suspended: true})
		stopped            = withOutlook(state{Suspended: true, Stopped: true})
		failing            = withOutlook(state{Decided: true})
		succeeded          = withOutlook(state{Decided: true, DecidedByKubernetes: true})
		finished           = withOutlook(state{Decided: true, Finished: true})
		deleting           = withOutlook(state{Deleted: true, WasGranted: true})
		deletedWhenDecided = withOutlook(state{Deleted: true, Decided: true, DecidedByKubernetes: true})
		gone               = protocol.DeletedJob()

		unknown   = record{}
		seen      = unknown.Observe
		deletedAs = unknown.ObserveDeletion
		released  = seen(running).AfterHold()

		unread = pods{}
		none   = pods{Listed: true}
		one    = pods{Listed: true, MayRun: 1, Owned: 1}
		two    = pods{Listed: true, MayRun: 2, Owned: 2}
		copied = pods{Listed: true, MayRun: 2, Owned: 1}

		blocks = verdict{Answer: protocol.Blocks}
		list   = verdict{Answer: protocol.ListPods, ListLimit: 1}
		count  = verdict{Answer: protocol.CountPods}
		ended  = verdict{Answer: protocol.Ended}
	)
	counted := func(p pods, j state) pods {
		p.Counted = &j
		return p
	}
	recheck := func(after, latePods time.Duration) verdict {
		return verdict{Answer: protocol.Recheck, RecheckAfter: after, LatePods: latePods}
	}
	for name, c := range map[string]struct {
		record record
		job    state
		hold   *v1alpha1.Hold
		since  time.Duration // the Job's end, or zero if it is new
		pods   pods
		want   verdict
	}{
		"active: between two pods":    {seen(running), running, held, 0, none, blocks},
		"active: without a hold":      {unknown, running, nil, 0, none, blocks},
		"active: suspension not seen": {seen(stopping), stopping, revoked, 0, none, blocks},
		"active: granted again":       {released, running, held, 0, counted(none, state{Completing: true}), blocks},

		"released early: unread":     {released, running, nil, 0, unread, count},
		"released early: work left":  {released, running, nil, 0, counted(none, state{Counting: true}), blocks},
		"released early: completing": {released, running, nil, 0, counted(unread, state{Completing: true}), list},
		"released early: pod left":   {released, running, nil, 0, counted(one, state{Completing: true}), verdict{Answer: protocol.Blocks, RecheckAfter: second}},
		"released early: no pod":     {released, running, nil, 0, counted(none, succeeded), verdict{Answer: protocol.Ended, RecheckAfter: second}},

		"finished: unread":   {unknown, finished, held, 0, unread, list},
		"finished: pod left": {unknown, finished, held, 0, one, blocks},
		"finished: no pod":   {unknown, finished, held, 0, none, ended},

		"stopped: pod left":           {unknown, stopped, revoked, 0, one, blocks},
		"stopped: no pod":             {unknown, stopped, revoked, 0, none, count},
		"stopped: success uncounted":  {unknown, stopped, revoked, 0, counted(none, state{Counting: true}), recheck(second, 0)},
		"stopped: decided meanwhile":  {unknown, stopped, revoked, 0, counted(none, succeeded), recheck(second, 0)},
		"stopped: all counted":        {unknown, stopped, revoked, 0, counted(none, stopped), ended},
		"stopped: no hold, pod left":  {unknown, stopped, nil, 0, one, blocks},
		"stopped: no hold and no pod": {unknown, stopped, nil, 0, none, ended},

		"decided: just now":            {unknown, succeeded, held, 0, unread, recheck(short, 0)},
		"decided: does not finish":     {unknown, succeeded, held, short, unread, verdict{Answer: protocol.ListPods, ListLimit: 1, RecheckAfter: short}},
		"decided: end of grace":        {unknown, succeeded, held, long - second, none, recheck(second, 0)},
		"decided: after grace":         {unknown, succeeded, held, long, none, ended},
		"decided: pod left":            {unknown, succeeded, held, long, one, blocks},
		"decided: revoked":             {unknown, succeeded, revoked, short, none, ended},
		"decided: failed by DistLock":  {unknown, failing, revoked, short, none, recheck(short, 0)},
		"decided: had all pods":        {seen(full), failing, held, short, none, recheck(short, 0)},
		"decided: no hold, pod left":   {seen(succeeded), succeeded, nil, 0, one, blocks},
		"decided: no hold and no pods": {seen(succeeded), succeeded, nil, 0, none, ended},

		"deleted: never seen":          {unknown, gone, held, 0, unread, recheck(short, long)},
		"deleted: never seen, later":   {unknown, gone, held, long - second, none, recheck(second, second)},
		"deleted: after grace":         {unknown, gone, held, long, none, ended},
		"deleted: pod left":            {unknown, gone, held, long, one, blocks},
		"deleted: while stopped":       {deletedAs(stopped), gone, held, 0, none, ended},
		"deleted: when finished":       {deletedAs(finished), gone, held, 0, unread, list},
		"deleted: watch is behind":     {seen(stopped), gone, held, short, none, recheck(long-short, long-short)},
		"deleted: all pods seen":       {deletedAs(full), gone, held, second, none, recheck(short-second, short-second)},
		"deleted: all seen earlier":    {seen(full).ObserveDeletion(running), gone, held, short, none, ended},
		"deleted: not all seen":        {deletedAs(running), gone, held, short, unread, verdict{protocol.ListPods, long - short, 2, long - short}},
		"deleted: one of two listed":   {deletedAs(running), gone, held, short, one, recheck(long-short, long-short)},
		"deleted: a copy listed":       {deletedAs(running), gone, held, short, copied, recheck(long-short, long-short)},
		"deleted: both listed":         {deletedAs(running), gone, held, short, two, blocks},
		"deleted: both listed earlier": {deletedAs(running).AfterVerdict(protocol.Blocks, gone, held, two, time.Time{}), gone, held, short, none, ended},
		"deleted: one listed earlier":  {deletedAs(running).AfterVerdict(protocol.Blocks, gone, held, one, time.Time{}), gone, held, short, none, recheck(long-short, long-short)},
		"deleted: listed while alive":  {seen(running).AfterVerdict(protocol.Blocks, running, held, two, time.Time{}), gone, held, short, none, recheck(long-short, long-short)},
		"deleted: ran without lock":    {deletedAs(running), gone, regrant, short, none, ended},

		"deleted without hold: never seen":    {unknown, gone, nil, 0, unread, list},
		"deleted without hold: pod left":      {unknown, gone, nil, 0, one, blocks},
		"deleted without hold: waiter":        {seen(stopped), gone, nil, 0, none, ended},
		"deleted without hold: released":      {released, gone, nil, 0, none, ended},
		"deleted without hold: decided":       {seen(running), deletedWhenDecided, nil, 0, none, recheck(short, short)},
		"deleted without hold: while watched": {seen(resumed).Observe(deleting), deleting, nil, 0, none, recheck(short, long)},
		"deleted without hold: found so":      {seen(deleting).Observe(deleting), deleting, nil, 0, none, ended},
		"deleted without hold: pods ended":    {deletedAs(running).AfterHold(), gone, nil, 0, none, ended},
		"deleted without hold: started":       {deletedAs(running), gone, nil, 0, none, recheck(short, short)},
		"deleted without hold: not started":   {deletedAs(resumed), gone, nil, short, none, recheck(long-short, long-short)},
	} {
		now := time.Now()
		if c.since > 0 {
			c.record = c.record.StartGrace(now.Add(-c.since))
		}
		if got := c.record.Verdict(c.job, c.hold, c.pods, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
