package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/workload"
)

// eventTTL is how long Kubernetes keeps an event by default.
const eventTTL = time.Hour

// observer is a user's client, on which the real doctor and describe run. Its reads take no time, so they don't change
// the schedule. It can't read the installation.
type observer struct {
	client.Client // nil: they call only the methods below
	cluster       *cluster
	events        []corev1.Event
}

// observe records the events and skipped runs of the cluster's current replicas.
func (c *cluster) observe() *observer {
	o := &observer{cluster: c}
	o.attach()
	return o
}

// attach must be called again after replicas were replaced.
func (o *observer) attach() {
	o.cluster.reconfigure(func(options *reconciler.Options) {
		options.Cluster.Events = o
		options.OnGiveUp = o.recordSkip
	})
}

// reconfigure changes the options of the current replicas.
func (c *cluster) reconfigure(edit func(*reconciler.Options)) {
	for _, r := range c.replicas {
		edit(&r.options)
		r.reconciler = reconciler.New(r.options)
	}
}

func (o *observer) Eventf(regarding, _ runtime.Object, eventType, reason, _, note string, args ...any) {
	e := corev1.Event{Type: eventType, Reason: reason, Message: fmt.Sprintf(note, args...), EventTime: metav1.NowMicro()}
	if object, ok := regarding.(client.Object); ok {
		e.InvolvedObject = corev1.ObjectReference{Kind: kindOf(object), Name: object.GetName(), UID: object.GetUID()}
	}
	o.events = append(o.events, e)
}

// recordSkip models the history of a lock with one CronJob.
func (o *observer) recordSkip(l *v1alpha1.DistLock, uid types.UID, reason string, cause diagnosis.Cause) {
	jobs := o.cluster.list("Job")
	i := slices.IndexFunc(jobs, func(j client.Object) bool { return j.GetUID() == uid })
	if i < 0 || reason != v1alpha1.ReasonLockHeld {
		return
	}
	cronJob, created := workload.CronJobName(jobs[i].(*batchv1.Job), l.Namespace), jobs[i].GetCreationTimestamp().Time
	if cronJob == "" {
		return
	}
	h := &v1alpha1.LockHistory{ObjectMeta: metav1.ObjectMeta{Namespace: l.Namespace, Name: l.Name, OwnerReferences: []metav1.OwnerReference{{UID: l.UID}}}}
	skipped := v1alpha1.SkippedRuns{CronJob: cronJob, First: metav1.NewTime(created)}
	if before := latest(o.cluster, h); before != nil {
		skipped = before.Skipped[0]
	}
	skipped.Runs++
	skipped.Last = metav1.NewTime(created)
	h.Skipped = []v1alpha1.SkippedRuns{skipped}
	h.Runs = []v1alpha1.PastRuns{{CronJob: cronJob, Outcome: v1alpha1.OutcomeSkipped, Reason: string(cause), Runs: 1, First: skipped.Last, Last: skipped.Last}}
	o.cluster.apply(change{object: h})
}

var (
	readableKinds = []string{"DistLock", "LockClaim", "LockHistory", "Job", "CronJob", "Pod", "Lease", "ResourceQuota"}
	errForbidden  = apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied by a policy"))
)

func (o *observer) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if !slices.Contains(readableKinds, kindOf(into)) {
		return errForbidden
	}
	stored, err := o.cluster.get(key, into)
	if err == nil {
		copyInto(into, stored)
	}
	return err
}

func (o *observer) List(_ context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if events, ok := list.(*corev1.EventList); ok {
		events.Items = o.currentEvents((&client.ListOptions{}).ApplyOptions(opts).FieldSelector)
		return nil
	}
	if !slices.Contains(readableKinds, kindOf(list)) {
		return errForbidden
	}
	var items []runtime.Object
	for _, stored := range o.cluster.list(kindOf(list), opts...) {
		items = append(items, clone(stored))
	}
	return meta.SetList(list, items)
}

func (o *observer) currentEvents(selector fields.Selector) (found []corev1.Event) {
	for _, e := range o.events {
		set := fields.Set{"source": v1alpha1.ControllerServiceAccount, "involvedObject.uid": string(e.InvolvedObject.UID), "involvedObject.kind": e.InvolvedObject.Kind}
		if time.Since(e.EventTime.Time) < eventTTL && selector.Matches(set) {
			found = append(found, e)
		}
	}
	return found
}

func (o *observer) Create(context.Context, client.Object, ...client.CreateOption) error {
	return errForbidden
}

func (o *observer) RESTMapper() meta.RESTMapper {
	mapper := meta.NewDefaultRESTMapper(nil)
	for _, kind := range readableKinds {
		mapper.Add(v1alpha1.GroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	return mapper
}

// doctor returns the findings of kubectl distlock doctor -A.
func (o *observer) doctor() (problems, warnings []diagnosis.Problem) {
	for _, check := range plugintest.Doctor(o.cluster.world.ctx, o, plugintest.DoctorOptions{Namespace: lockNamespace, AllNamespaces: true}).Checks {
		problems = append(problems, check.Problems...)
		warnings = append(warnings, check.Warnings...)
	}
	return problems, warnings
}

func (o *observer) inspector() plugintest.Inspector {
	return plugintest.Inspector{Client: o, Warn: o.cluster.world.failf}
}

// describe returns what kubectl distlock describe shows for a Job.
func (o *observer) describe(r *request) plugintest.Explanation {
	return must(o.inspector().ExplainWorkload(o.cluster.world.ctx, r.storedJob()))
}

func (r *request) storedJob() *batchv1.Job { return latest(r.cluster, r.controller.job) }

// said returns the current text of doctor, the events, and the Jobs' annotations.
func (o *observer) said() string {
	var lines []string
	problems, warnings := o.doctor()
	for _, p := range slices.Concat(problems, warnings) {
		lines = append(lines, p.Reason+": "+p.String())
	}
	for _, e := range o.currentEvents(fields.Everything()) {
		lines = append(lines, e.Reason+": "+e.Message)
	}
	for _, j := range o.cluster.list("Job") {
		lines = append(lines, j.GetAnnotations()[v1alpha1.WaitingAnnotation])
	}
	return strings.Join(lines, "\n")
}
