package protocol

import (
	"fmt"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// JobOwner returns the owner name of a Job, in a hold and in the queue.
func JobOwner(name string, uid types.UID) string { return "job/" + name + "/" + string(uid) }

// JobWaiter returns what a Job asks of its lock, by its annotations. The gate refuses bad
// values. If one got past the gate, the error names the annotation, and the request is as
// if the annotation were not there.
func JobWaiter(spec v1alpha1.DistLockSpec, job metav1.Object) (v1alpha1.Waiter, error) {
	var (
		mode    *v1alpha1.Mode
		permits *int32
		bad     error
	)
	annotations := job.GetAnnotations()
	switch m := v1alpha1.Mode(annotations[v1alpha1.ModeAnnotation]); m {
	case "":
	case v1alpha1.Exclusive, v1alpha1.Shared:
		mode = &m
	default:
		bad = fmt.Errorf("annotation %s: %q is neither Exclusive nor Shared", v1alpha1.ModeAnnotation, m)
	}
	if asked := annotations[v1alpha1.PermitsAnnotation]; asked != "" {
		if n, err := strconv.ParseInt(asked, 10, 32); err == nil && n > 0 {
			permits = new(int32(n))
		} else if bad == nil {
			bad = fmt.Errorf("annotation %s: %q is not a number of permits", v1alpha1.PermitsAnnotation, asked)
		}
	}
	if annotations[v1alpha1.OnceAnnotation] != "" && mode == nil {
		mode = new(v1alpha1.Exclusive) // two that do the same must not run at the same time
	}
	return NewWaiter(spec, JobOwner(job.GetName(), job.GetUID()), mode, permits, nil, RefFor(JobRef(job.GetName(), job.GetUID()), annotations[v1alpha1.LockAnnotation], job.GetNamespace())), bad
}

// JobAhead returns how far a Job's queue position precedes JobSince: its priority, or the position that
// it has inherited. A revoked Job loses both.
func JobAhead(job metav1.Object) time.Duration {
	if at, set := queuedAt(job); set {
		return JobSince(job).Sub(at)
	}
	return min(durationIn(job, v1alpha1.AheadAnnotation), maxAhead)
}

func queuedAt(job metav1.Object) (at time.Time, set bool) {
	text := job.GetAnnotations()[v1alpha1.QueuedAtAnnotation]
	if text == "" {
		return at, false
	}
	at, err := time.Parse(metav1.RFC3339Micro, text)
	return at, err == nil
}

// maxAhead bounds how much earlier than it came a request is served. So everybody is served
// in the end.
const maxAhead = time.Hour

// JobTimeout returns how long a Job waits before it gives up. It is zero for a Job that
// doesn't wait at all, and negative for one that waits as long as it takes.
func JobTimeout(job metav1.Object) time.Duration {
	if job.GetAnnotations()[v1alpha1.IfHeldAnnotation] == v1alpha1.SkipIfHeld {
		return 0
	}
	if limit := durationIn(job, v1alpha1.WaitTimeoutAnnotation); limit > 0 {
		return limit
	}
	return -1
}

// durationIn returns the duration in an annotation. The gate refuses one that isn't valid. If
// it got past the gate, it counts as zero.
func durationIn(job metav1.Object, annotation string) time.Duration {
	text := job.GetAnnotations()[annotation]
	if text == "" {
		return 0
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0
	}
	return max(d, 0)
}

// JobRef returns a reference to a Job.
func JobRef(name string, uid types.UID) *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: "batch/v1", Kind: "Job", Name: name, UID: uid}
}

// JobSince returns when a Job joined the queue: when it was created or, after a revocation,
// when it was put back into the queue.
func JobSince(job metav1.Object) time.Time {
	if at, _ := queuedAt(job); at.After(job.GetCreationTimestamp().Time) {
		return at
	}
	return job.GetCreationTimestamp().Time
}

// JobRevokedToken returns the last token that was revoked or withdrawn from a Job, or zero.
func JobRevokedToken(job metav1.Object) int64 {
	token, _ := strconv.ParseInt(job.GetAnnotations()[v1alpha1.RevokedTokenAnnotation], 10, 64) // only the controller writes it
	return token
}
