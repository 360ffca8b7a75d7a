// Package policies watches DistLock's admission policies, without which Jobs would start without their lock.
package policies

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	toolscache "k8s.io/client-go/tools/cache"
	clientevents "k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/controllers/internal/events"
)

// retryInterval is the delay after a failed check.
const retryInterval = time.Second

// Watch reports missing or modified policies in the log, in an event and through Ready. It runs on every replica, and
// does not stop grants. Jobs that are created meanwhile are adopted once the policies are restored. It is safe for
// concurrent use.
type Watch struct {
	cluster cache.Cache // caches the installed policies
	kinds   meta.RESTMapper
	gate    []client.Object // the gate's policies that are built into this version
	others  []client.Object
	options Options
	changed Signal // wakes Start

	mu         sync.Mutex
	checked    bool
	faults     []string
	hasWebhook bool      // the webhook is configured
	served     bool      // whether this Kubernetes serves the gate's policy kinds
	upgrade    sync.Once // advises once to stop using the webhook
}

// +kubebuilder:rbac:groups=admissionregistration.k8s.io,resources=mutatingadmissionpolicies;mutatingadmissionpolicybindings;validatingadmissionpolicies;validatingadmissionpolicybindings;mutatingwebhookconfigurations,verbs=list;watch

// Options configures a Watch.
type Options struct {
	// Namespace is the controller's namespace, which the policies refer to.
	Namespace string
	Events    clientevents.EventRecorder
	// Subject is the object on which events are recorded.
	Subject runtime.Object
	// Count is called with the number of faults after each check.
	Count func(faults int)
	// Changed is notified when a policy changes.
	Changed Signal
	// Failure returns another reason why this replica is not ready, or nil.
	Failure func() error
}

// NewWatch returns a Watch, and adds it to a manager whose cache uses StripOther.
func NewWatch(ctx context.Context, mgr ctrl.Manager, o Options) (*Watch, error) {
	mutating, others, err := shippedPolicies(o.Namespace)
	if err != nil {
		return nil, err
	}
	p := &Watch{cluster: mgr.GetCache(), kinds: mgr.GetRESTMapper(), gate: mutating, others: others, options: o, changed: NewSignal()}
	if err := p.observe(ctx, policyKinds()); err != nil {
		return nil, err
	}
	return p, mgr.Add(p)
}

// observe watches the given kinds, and notifies both signals of each change.
func (p *Watch) observe(ctx context.Context, kinds []client.Object) error {
	notify := func(obj any) {
		if gone, ok := obj.(toolscache.DeletedFinalStateUnknown); ok {
			obj = gone.Obj
		}
		if o, ok := obj.(client.Object); ok && strings.HasPrefix(o.GetName(), policyPrefix) {
			p.changed.Notify()
			p.options.Changed.Notify()
		}
	}
	for _, kind := range kinds {
		informer, err := p.cluster.GetInformer(ctx, kind, cache.BlockUntilSynced(false))
		if err != nil {
			return fmt.Errorf("watching %T: %w", kind, err)
		}
		if _, err := informer.AddEventHandler(toolscache.ResourceEventHandlerFuncs{
			AddFunc: notify, UpdateFunc: func(_, obj any) { notify(obj) }, DeleteFunc: notify,
		}); err != nil {
			return fmt.Errorf("watching %T: %w", kind, err)
		}
	}
	return nil
}

// NeedLeaderElection implements manager.LeaderElectionRunnable. Every replica checks the policies.
func (p *Watch) NeedLeaderElection() bool { return false }

// Start implements manager.Runnable.
func (p *Watch) Start(ctx context.Context) error {
	for {
		var retry <-chan time.Time
		if faults, _, err := p.Check(ctx); err == nil {
			p.report(ctx, faults)
		} else { // before Kubernetes 1.36, the check needs the API server, which may be down
			ctrl.LoggerFrom(ctx).WithName("policies").Error(err, "Failed to check the admission policies; retrying")
			retry = time.After(retryInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-p.changed:
		case <-retry:
		}
	}
}

// Check returns the results of findFaults. The gate works if either its policies or its webhook are intact.
func (p *Watch) Check(ctx context.Context) (faults []string, fingerprint string, err error) {
	return p.check(ctx, p.gate, p.others)
}

// essential are the policies that keep a Job from running without its lock or its token, or from being recorded as done
// too early.
var essential = []string{
	"gate-jobs", "gate-cronjobs", "gate-pods", "gate-pod-status",
	"check-request", "check-gated", "check-pods", "check-skew", "guard-jobs", "guard-job-status", "guard-pods",
}

// CheckEssential is like Watch.Check, for only the policies that the safety of an adopted Job depends on.
func CheckEssential(ctx context.Context, p *Watch) (faults []string, fingerprint string, err error) {
	isOptional := func(o client.Object) bool {
		return !slices.Contains(essential, strings.TrimPrefix(o.GetName(), policyPrefix))
	}
	gate := slices.DeleteFunc(slices.Clone(p.gate), isOptional)
	others := slices.DeleteFunc(slices.Clone(p.others), isOptional)
	return p.check(ctx, gate, others)
}

func (p *Watch) check(ctx context.Context, gate, others []client.Object) (faults []string, fingerprint string, err error) {
	faults, fingerprint, err = findFaults(ctx, p.cluster, others)
	if err != nil {
		return nil, "", err
	}
	served, err := p.gateIsServed(ctx)
	if err != nil {
		return nil, "", err
	}
	var missing []string
	if served {
		var gateFingerprint string
		if missing, gateFingerprint, err = findFaults(ctx, p.cluster, gate); err != nil || len(missing) == 0 {
			return faults, fingerprint + gateFingerprint, err
		}
	}
	byWebhook, webhookFingerprint, err := webhookFaults(ctx, p.cluster, p.options.Namespace)
	switch {
	case err != nil:
		return nil, "", err
	case len(byWebhook) == 0:
		if served {
			p.upgrade.Do(func() {
				ctrl.LoggerFrom(ctx).WithName("policies").Info("The webhook is unnecessary on this Kubernetes version. To remove it with Helm, run the same upgrade again; otherwise apply config/default, then delete MutatingWebhookConfiguration distlock-gate")
			})
		}
		return faults, fingerprint + webhookFingerprint, nil
	case served:
		return append(faults, missing...), fingerprint, nil
	}
	return append(faults, byWebhook...), fingerprint, nil
}

// gateIsServed reports whether the API server serves the gate's policy kinds, and starts watching them once it does,
// as after a cluster upgrade.
func (p *Watch) gateIsServed(ctx context.Context) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.served {
		return true, nil
	}
	gk := admissionregistrationv1.SchemeGroupVersion.WithKind("MutatingAdmissionPolicy").GroupKind()
	_, err := p.kinds.RESTMapping(gk, admissionregistrationv1.SchemeGroupVersion.Version)
	if meta.IsNoMatchError(err) {
		return false, nil
	}
	if err == nil {
		err = p.observe(ctx, gateKinds())
	}
	p.served = err == nil
	return p.served, err
}

// report logs and records the faults if they have changed.
func (p *Watch) report(ctx context.Context, faults []string) {
	webhook := p.cluster.Get(ctx, client.ObjectKey{Name: policy.WebhookName}, &admissionregistrationv1.MutatingWebhookConfiguration{}) == nil
	p.mu.Lock()
	p.hasWebhook = webhook
	before, first := p.faults, !p.checked
	p.faults = faults
	p.checked = true
	warning := "Annotated Jobs may start without their lock: apply config/policy of this version"
	if !p.served {
		warning = "Annotated Jobs may start without their lock: apply config/older/policy of this version"
	}
	p.mu.Unlock()
	p.options.Count(len(faults))
	log := ctrl.LoggerFrom(ctx).WithName("policies")
	switch {
	case !first && slices.Equal(before, faults), first && len(faults) == 0:
	case len(faults) == 0:
		log.Info("The admission policies are restored")
		p.options.Events.Eventf(p.options.Subject, nil, corev1.EventTypeNormal, events.PoliciesRestored, "Gate",
			"The admission policies are restored; adopting Jobs and CronJobs that were annotated in the meantime")
	default:
		log.Error(errFaulty(faults), warning)
		p.options.Events.Eventf(p.options.Subject, nil, corev1.EventTypeWarning, events.PoliciesFaulty, "Gate", "%s",
			warning+". "+errFaulty(faults).Error())
	}
}

func errFaulty(faults []string) error { return errors.New(strings.Join(faults, "; ")) }

// Ready is a healthz.Checker. It fails while a policy is missing, modified or invalid, or while the adoption scan
// fails.
//
// After the first check, it passes if the webhook is configured. An unready replica leaves the webhook's Service,
// which would turn any policy change, including an upgrade, into the rejection of all gated Jobs.
func (p *Watch) Ready(*http.Request) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.checked {
		return errors.New("the admission policies have not been checked yet")
	}
	if p.hasWebhook {
		return nil
	}
	if len(p.faults) > 0 {
		return errFaulty(p.faults)
	}
	return p.options.Failure()
}

// Signal is a notification channel that coalesces pending notifications.
type Signal chan struct{}

// NewSignal returns a Signal with no pending notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver without blocking.
func (b Signal) Notify() {
	select {
	case b <- struct{}{}:
	default:
	}
}
