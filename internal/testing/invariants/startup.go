package invariants

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// startupGrant matches the termination message of acquire --until-ready.
var startupGrant = regexp.MustCompile(`acquired DistLock (\S+) with fencing token (\d+)`)

// grantOf returns the match of startupGrant in a pod's status, or nil, and the whole message.
func grantOf(p *corev1.Pod) (match []string, message string) {
	for _, c := range p.Status.InitContainerStatuses {
		if t := c.State.Terminated; t != nil && startupGrant.MatchString(t.Message) {
			return startupGrant.FindStringSubmatch(t.Message), t.Message
		}
	}
	return nil, ""
}

// noteReady records which run of its init container a pod has become Ready after.
func (w *checker) noteReady(p *corev1.Pod) {
	if slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }) {
		_, w.readyAfter[p.UID] = grantOf(p)
	}
}

// checkStartupsHold checks that the hold of a starting pod does not end, unless it was revoked or may yield. It knows no end times.
func (w *checker) checkStartupsHold(l, before *v1alpha1.DistLock) {
	for _, p := range w.pods {
		grant, message := grantOf(p)
		if before == nil || grant == nil || w.readyAfter[p.UID] == message || !slices.Contains(strings.Split(grant[1], ","), l.Name) {
			continue
		}
		if mayYield(p) {
			continue
		}
		hasToken := func(h v1alpha1.Hold) bool { return strconv.FormatInt(h.FencingToken, 10) == grant[2] }
		i := slices.IndexFunc(before.Status.Holders, hasToken)
		if i >= 0 && before.Status.Holders[i].RevokeTime == nil && !slices.ContainsFunc(l.Status.Holders, hasToken) {
			w.reportViolation("pods before the next", "%s was released while pod %s is starting", l.Name, p.Name)
		}
	}
}

// mayYield reports whether a pod has the flag --yield-on-failure, and a container that has restarted or can't start.
func mayYield(p *corev1.Pod) bool {
	hasFlag := func(c corev1.Container) bool { return slices.Contains(c.Command, "--yield-on-failure") }
	hasFailed := func(c corev1.ContainerStatus) bool {
		cannotStart := c.State.Waiting != nil && c.State.Waiting.Reason != "PodInitializing"
		return c.RestartCount > 0 || cannotStart
	}
	return slices.ContainsFunc(p.Spec.InitContainers, hasFlag) && slices.ContainsFunc(p.Status.ContainerStatuses, hasFailed)
}
