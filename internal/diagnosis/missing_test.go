package diagnosis

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Only similar names are suggested.
func TestMissingLock_SuggestsSimilarNames(t *testing.T) {
	var existing []*v1alpha1.DistLock
	for name := range strings.FieldsSeq("ledger db orders backup-eu backup-us") {
		existing = append(existing, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.DistLockSpec{PerKey: name == "orders"}})
	}
	for name, want := range map[string]string{"ledgr": "ledger", "legder": "ledger", "backup-ue": "backup-eu", "order.7": "orders.7", "orders.7": "", "mq": "", "reports": ""} {
		if got := Suggest(name, existing); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
