package gather

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request/jobspec"
)

// ErrChanged means that a Job or lock has changed since it was read, or can't be changed
// yet. Read it again and decide again.
var ErrChanged = errors.New("it changed meanwhile")

// read reads an object from the cache, once that shows this process's own writes of the
// object. If a watch is stuck, that may take too long. Then this reconcile reads at the API
// server from now on. It also does so for an object that is too large to be cached whole.
func (r *Reader) read(ctx context.Context, g *Facts, key types.NamespacedName, o client.Object) error {
	if !g.lagging {
		cached, cancel := context.WithTimeout(ctx, cacheLag)
		defer cancel()
		err := r.Client.Get(cached, key, o)
		if err == nil && objects.IsTruncated(o) {
			reflect.ValueOf(o).Elem().SetZero() // decoding merges maps
			return r.Live.Get(ctx, key, o)
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		g.lagging = true
	}
	return r.Live.Get(ctx, key, o)
}

// find reads an object, and reports whether it exists. If the cache doesn't have it with
// this uid, find looks at the API server. If the object is there, no watch will tell when
// it changes or goes. So the lock is looked at again after a pause.
func (r *Reader) find(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	key := types.NamespacedName{Namespace: protocol.NamespaceOf(ref, g.Key.Namespace), Name: ref.Name}
	if !canExist(ref, g.Key.Namespace) {
		return false, nil
	}
	err := r.read(ctx, g, key, o)
	if apierrors.IsNotFound(err) || (err == nil && o.GetUID() != ref.UID) {
		found, err := r.findLive(ctx, g.Key.Namespace, ref, o)
		if found {
			g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
		}
		return found, err
	}
	if err != nil {
		return false, fmt.Errorf("reading %s %s: %w", ref.Kind, key, err)
	}
	return true, nil
}

// canExist reports whether a reference is well formed. A lock's status can be written manually.
func canExist(ref *v1alpha1.ObjectRef, lockNamespace string) bool {
	return ref.UID != "" && len(validation.IsValidLabelValue(string(ref.UID))) == 0 &&
		len(validation.IsDNS1123Label(protocol.NamespaceOf(ref, lockNamespace))) == 0
}

// findLive reads an object at the API server, and reports whether it exists with this uid.
func (r *Reader) findLive(ctx context.Context, namespace string, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	namespace = protocol.NamespaceOf(ref, namespace)
	err := r.Live.Get(ctx, types.NamespacedName{Namespace: namespace, Name: ref.Name}, o)
	if apierrors.IsNotFound(err) || (err == nil && o.GetUID() != ref.UID) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading %s %s/%s: %w", ref.Kind, namespace, ref.Name, err)
	}
	return true, nil
}

// findJob returns the Job that a ref names, or nil if there is none with this uid.
func (r *Reader) findJob(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef) (*batchv1.Job, error) {
	return findOnce(ctx, r, g, g.Jobs, ref)
}

// findClaim returns the claim that a ref names, or nil if there is none with this uid that requests the lock.
func (r *Reader) findClaim(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef) (*v1alpha1.LockClaim, error) {
	claim, err := findOnce(ctx, r, g, g.Claims, ref)
	if claim != nil && !slices.Contains(objects.LocksOfClaim(claim), g.Key) {
		delete(g.Claims, claim.UID)
		return nil, nil
	}
	return claim, err
}

// findOnce looks for an object only if it was not found before.
func findOnce[T any, O interface {
	*T
	client.Object
}](ctx context.Context, r *Reader, g *Facts, before map[types.UID]O, ref *v1alpha1.ObjectRef) (O, error) {
	if o := before[ref.UID]; o != nil {
		return o, nil
	}
	o := O(new(T))
	if found, err := r.find(ctx, g, ref, o); err != nil || !found {
		return nil, err
	}
	before[ref.UID] = o
	return o, nil
}

// LiveJob reads a Job at the API server. It returns nil if there is none with this uid.
func (r *Reader) LiveJob(ctx context.Context, ref *v1alpha1.ObjectRef, namespace string) (*batchv1.Job, error) {
	job := &batchv1.Job{}
	if found, err := r.findLive(ctx, namespace, ref, job); err != nil || !found {
		return nil, err
	}
	return jobspec.WithInheritedRequest(job), nil
}

// LiveClaim does the same for a claim.
func (r *Reader) LiveClaim(ctx context.Context, ref *v1alpha1.ObjectRef, namespace string) (*v1alpha1.LockClaim, error) {
	claim := &v1alpha1.LockClaim{}
	if found, err := r.findLive(ctx, namespace, ref, claim); err != nil || !found {
		return nil, err
	}
	return claim, nil
}

// LiveVerdict returns the verdict on a Job that includes its uncounted pods, from live reads.
func (r *Reader) LiveVerdict(ctx context.Context, job *batchv1.Job) (protocol.JobVerdict, error) {
	pods, err := r.podsOf(ctx, job.Namespace, job.UID, fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)), 0)
	if err != nil {
		return protocol.JobVerdict{}, err
	}
	live, err := r.LiveJob(ctx, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if live == nil {
		return protocol.JobState{Deleted: true}.Verdict(), err
	}
	return jobstate.Verdict(live, pods...), nil
}

// mayRunSelector selects the pods that may still run.
var mayRunSelector = fields.AndSelectors(
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodSucceeded)),
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)))

// podsEnded reports whether none of a Job's pods may still run, according to a live list. A
// pod that is being deleted may run until its phase says that it has ended. If pods are
// left, the watch on pods says when to look again. But it doesn't for a pod that is not in the
// cache or doesn't name the lock. Then the lock is looked at again after a pause.
func (r *Reader) podsEnded(ctx context.Context, g *Facts, job types.UID) (bool, error) {
	pods, err := r.podsOf(ctx, g.namespaceOf(job), job, mayRunSelector, 1)
	if err != nil || len(pods) == 0 {
		return err == nil, err
	}
	g.PodsLeft[job] = pods
	err = r.Client.Get(ctx, client.ObjectKeyFromObject(&pods[0]), &corev1.Pod{})
	if apierrors.IsNotFound(err) || err == nil && !slices.Contains(objects.LocksOf(&pods[0]), g.Key) {
		g.LookAgainIn, err = protocol.Soonest(g.LookAgainIn, UnwatchedPause), nil
	}
	return false, err
}

// HasPods reports whether any of a Job's pods may still run, according to a live list.
func (r *Reader) HasPods(ctx context.Context, namespace string, job types.UID) (bool, error) {
	pods, err := r.podsOf(ctx, namespace, job, mayRunSelector, 1)
	return len(pods) > 0, err
}

// podsOf lists pods at the API server: those that the selector finds, and that have the
// Job's uid as a label. It stops when it has found as many as the limit; zero means no
// limit. A page may be empty although others follow. So podsOf reads to the last page
// before it returns none.
func (r *Reader) podsOf(ctx context.Context, namespace string, job types.UID, which fields.Selector, limit int64) ([]corev1.Pod, error) {
	var found []corev1.Pod
	for next := ""; ; {
		var page corev1.PodList
		err := r.Live.List(ctx, &page, client.InNamespace(namespace), client.Limit(limit), client.Continue(next),
			client.MatchingLabels{batchv1.ControllerUidLabel: string(job)}, client.MatchingFieldsSelector{Selector: which})
		if err != nil {
			return nil, fmt.Errorf("listing the pods of the Job with uid %s: %w", job, err)
		}
		found, next = append(found, page.Items...), page.Continue
		if next == "" || limit > 0 && int64(len(found)) >= limit {
			return found, nil
		}
	}
}

// deletedJobHasAllPods reports whether a deleted Job has as many pods as it may have at a
// time, according to a live list. By now the Job controller knows that the Job is deleted.
// It replaces a pod only after that has ended. So no other pod is being created, and none
// will be.
func (r *Reader) deletedJobHasAllPods(ctx context.Context, g *Facts, job types.UID) (bool, error) {
	most := r.Seen.Job(job).MostPods
	if most == 0 {
		return false, nil
	}
	pods, err := r.podsOf(ctx, g.namespaceOf(job), job, mayRunSelector, int64(most))
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool {
		owner := metav1.GetControllerOfNoCopy(&p)
		return owner == nil || owner.UID != job // it only has the label
	})
	if err != nil || len(pods) < int(most) {
		return false, err
	}
	r.Seen.NoteAllPods(job)
	return true, nil
}
