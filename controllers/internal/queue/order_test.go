package queue

import (
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

// A reconcile leaves its loop at the first failed request, which must not crash the controller.
func TestByUID_StopsEarly(t *testing.T) {
	for uid, fails := range ByUID(map[types.UID]bool{"a": true, "b": false}) {
		if fails {
			break
		}
		t.Errorf("%s comes first", uid)
	}
}
