package policy

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/gate"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Adoption evaluates the embedded policy. It must reject what the API server rejects, for the same reason.
func TestRequests_AdoptionAgreesWithThePolicy(t *testing.T) {
	for _, r := range requests {
		t.Run(r.name, func(t *testing.T) {
			job := newJob("default", append(r.edits, label(v1alpha1.GatedLabel, "true"))...)
			if lock, named := job.Annotations[v1alpha1.LockAnnotation]; named {
				job.Annotations[v1alpha1.LockAnnotation] = grammar.CanonicalList(lock)
			}
			expect(t, gate.CheckRequest(t.Context(), job), r.want)
		})
	}
}

// claimFor returns the LockClaim with a Job's request, or nil if a claim has no fields for it.
func claimFor(job *batchv1.Job) *v1alpha1.LockClaim {
	c := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", GenerateName: "claim-"}}
	for key, value := range job.Annotations {
		number, notNumber := strconv.ParseInt(value, 10, 32)
		duration, notDuration := grammar.ParseDuration(value)
		switch {
		case key == v1alpha1.LockAnnotation:
			c.Spec.LockName = value
		case key == v1alpha1.ModeAnnotation:
			c.Spec.Mode = new(v1alpha1.Mode(value))
		case key == v1alpha1.IfHeldAnnotation && value != "":
			c.Spec.IfHeld = value
		case key == v1alpha1.OnceAnnotation && value != "":
			c.Spec.Once = value
		case key == v1alpha1.PermitsAnnotation && notNumber == nil && strconv.FormatInt(number, 10) == value:
			c.Spec.Permits = new(int32(number))
		case key == v1alpha1.AheadAnnotation && notDuration == nil:
			c.Spec.AheadSeconds = new(int32(duration.Seconds()))
		case key == v1alpha1.WaitTimeoutAnnotation && notDuration == nil:
			c.Spec.WaitTimeoutSeconds = new(int32(duration.Seconds()))
		default:
			return nil
		}
	}
	return c
}

// The CRD accepts the same requests as the policy, and a claim then means the same as the Job. Only a
// claim can share or skip run-once work.
func TestRequests_TheCRDAgreesWithThePolicy(t *testing.T) {
	compared := 0
	for _, r := range requests {
		job := newJob("default", r.edits...)
		claim := claimFor(job)
		if claim == nil || r.want != "" && !strings.Contains(r.want, `]: "`) { // the rejection of a value
			continue
		}
		compared++
		t.Run(r.name, func(t *testing.T) {
			err := author.Create(t.Context(), claim, client.DryRunAll)
			if valid := r.want == "" || strings.Contains(r.want, "requires an Exclusive request that waits"); valid != (err == nil) {
				t.Fatalf("the policy reports %q, and the CRD %v", r.want, err)
			}
			if r.want != "" {
				return
			}
			fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
			job.CreationTimestamp = claim.CreationTimestamp
			if fromJob, fromClaim := request.FromJob(job), request.FromClaim(claim); !reflect.DeepEqual(fromJob, fromClaim) { //nolint:govet // the errors of valid requests are nil
				t.Errorf("the Job requests %+v, and the claim %+v", fromJob, fromClaim)
			}
		})
	}
	if compared < len(requests)/2 {
		t.Errorf("only %d of %d requests can be expressed as a claim", compared, len(requests))
	}
}
