package diagnosis

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
)

func TestProblems_WaitCycles(t *testing.T) {
	for name, c := range map[string]struct {
		waits  []string // the held lock and the wanted one
		want   []string // the members of each cycle
		permit bool     // the lock b has a free permit
	}{
		"opposite order":        {waits: []string{"ab", "ba"}, want: []string{"ba ab"}},
		"three locks":           {waits: []string{"ab", "bc", "ca"}, want: []string{"ca ab bc"}},
		"chain":                 {waits: []string{"ab", "bc"}},
		"waiter behind a cycle": {waits: []string{"ab", "ba", "ca"}, want: []string{"ba ab"}},
		"two cycles":            {waits: []string{"ab", "ba", "cd", "dc"}, want: []string{"ba ab", "dc cd"}},
		"free permit":           {waits: []string{"ab", "ba"}, permit: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &Snapshot{}
			for _, name := range []string{"a", "b", "c", "d"} {
				l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name}}
				l.Status.Holders = []v1alpha1.Hold{{Owner: "holder-" + name, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 7}}
				if c.permit && name == "b" {
					l.Spec.Capacity, l.Status.Holders[0].Mode = new(int32(2)), v1alpha1.Shared
				}
				s.Locks = append(s.Locks, l)
			}
			for _, w := range c.waits {
				claim := &v1alpha1.LockClaim{
					ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: w, UID: types.UID(w)},
					Spec:       v1alpha1.LockClaimSpec{LockName: w[1:], LeaseDurationSeconds: new(int32(15))},
				}
				enclosing.Holds{}.With(w[:1], 7, "").Annotate(claim)
				s.Claims = append(s.Claims, claim)
			}
			var got []string
			for _, p := range allProblems(s.Usages(), time.Now()) {
				members := regexp.MustCompile(`LockClaim/\w+`).FindAllString(p.Message, -1)
				got = append(got, strings.ReplaceAll(strings.Join(members, " "), "LockClaim/", ""))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
