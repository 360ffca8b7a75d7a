package examples

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// With the option once, an example whose work is already done exits with code 0 and writes nothing.
func TestAgentExamples_AlreadyDone(t *testing.T) {
	addOnce := strings.NewReplacer(`waitSeconds=600`, `once="work"`, `waitSeconds: 600`, `once: "work"`, `\"waitSeconds\": 600`, `\"once\": \"work\"`)
	inEachLanguage(t, func(t *testing.T, program []string) {
		ns, s := testEnv.Namespace(t), newStore(t)
		fixture.Must(t, testEnv.Client().Create(t.Context(), &v1alpha1.DistLock{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Remember: 1},
		}))
		fixture.Must(t, in(t, ns, "kubectl-distlock", "run", "ledger", "--once", "work", "--", "true").Run())
		source, err := os.ReadFile(program[1])
		fixture.Must(t, err)
		changed := filepath.Join(t.TempDir(), filepath.Base(program[1]))
		fixture.Must(t, os.WriteFile(changed, []byte(addOnce.Replace(string(source))), 0o600))
		_, agent := startAgent(t, ns)
		e := startExample(t, []string{program[0], changed}, agent, s, "never")
		go func() { // an example that writes must not hang
			select {
			case w := <-s.writes:
				t.Errorf("wrote %q", w.entry)
				close(w.answer)
			case <-t.Context().Done():
			}
		}()
		fixture.Must(t, e.Wait())
	})
}
