package protocol_test

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each reference that DistLock writes decodes to its request, and no other one is taken for a Job or claim.
func TestDecodeRef_Table(t *testing.T) {
	job := func(locks string) *v1alpha1.ObjectRef {
		return protocol.RefFor(protocol.JobRef("j", "1"), locks, "team")
	}
	for name, c := range map[string]struct {
		ref  *v1alpha1.ObjectRef
		want protocol.Referent
	}{
		"none":                 {},
		"Job":                  {ref: job("a"), want: protocol.Referent{Kind: protocol.KindJob}},
		"multi-lock":           {ref: job("a,b"), want: protocol.Referent{Kind: protocol.KindJob, MultiLock: true}},
		"cross-namespace":      {ref: job("shared/a"), want: protocol.Referent{Kind: protocol.KindJob, Namespace: "team"}},
		"claim":                {ref: protocol.ClaimRef("c", "2"), want: protocol.Referent{Kind: protocol.KindClaim}},
		"claim of another API": {ref: &v1alpha1.ObjectRef{APIVersion: "example.com/v1", Kind: "LockClaim"}},
		"session":              {ref: new(protocol.SessionRef(&v1alpha1.DistLock{}))},
		"Job of another API":   {ref: &v1alpha1.ObjectRef{APIVersion: "example.com/v1", Kind: "Job"}},
	} {
		if got := protocol.DecodeRef(c.ref); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
