package lock

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Two reads of one reservation are equal.
func TestHolders_ReservationIsComparable(t *testing.T) {
	stored := v1alpha1.DistLockStatus{
		Holders:      []v1alpha1.Hold{{Owner: "anna"}},
		Attributions: []v1alpha1.HoldAttribution{{Owner: "anna", Attribution: v1alpha1.Attribution{EndTime: new(metav1.Now())}}},
	}
	first := holdersOf(stored)
	second := holdersOf(*stored.DeepCopy())
	if !slices.Equal(first, second) {
		t.Errorf("%+v differs from %+v", first, second)
	}
}
