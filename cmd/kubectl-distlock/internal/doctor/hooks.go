package doctor

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// hookAnnotations make Helm or Argo CD delete and recreate an object for each release.
var hookAnnotations = []string{"helm.sh/hook", "argocd.argoproj.io/hook"}

// checkHook warns about a hook that the policy distlock-guard-locks keeps from being deleted.
func checkHook(c *Check, l *v1alpha1.DistLock) {
	var removals []string
	for _, key := range hookAnnotations {
		if metav1.HasAnnotation(l.ObjectMeta, key) {
			removals = append(removals, key+"-")
		}
	}
	hasRecords := len(l.Status.Done) > 0 && l.Spec.Hub == nil
	keysMayHaveRecords := l.Spec.PerKey && l.Spec.Remember > 0
	if len(removals) > 0 && (hasRecords || keysMayHaveRecords) {
		c.warnf("LockIsHook", remedy.MoveLockOutOfRelease.Text(l.Namespace, l.Name, strings.Join(removals, " ")),
			"DistLock %s/%s is a hook that cannot be deleted, because that would discard run-once records. A release that recreates it fails", l.Namespace, l.Name)
	}
}
