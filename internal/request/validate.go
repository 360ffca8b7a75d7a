package request

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

const (
	maxPermits  = 1_000_000
	modeRule    = "must be Exclusive or Shared"
	permitsRule = "must be a whole number from 1 to 1000000"
)

var durationPattern = regexp.MustCompile(grammar.DurationPattern)

// rule is one validation of an annotation. It applies only if the annotation is present.
type rule struct {
	key    string
	valid  bool
	remedy string
}

// Validate returns the first rule that the request annotations of a Job break, or nil. The policy
// distlock-check-request applies the same rules in the same order, and one table tests both.
func Validate(job metav1.Object) error {
	if err := ValidateLock(job); err != nil {
		return err
	}
	a, r := annotations(job.GetAnnotations()), FromJob(job)
	for _, rule := range slices.Concat(a.multiLockRules(r), a.modeRules(r), a.waitRules(r), a.onceRules(r), a.supersedeRules(r)) {
		if a.has(rule.key) && !rule.valid {
			return a.invalid(rule.key, rule.remedy)
		}
	}
	return nil
}

// ValidateLock returns an error unless the lock annotation of a Job consists of valid names.
func ValidateLock(job metav1.Object) error {
	a := annotations(job.GetAnnotations())
	if !a.has(v1alpha1.LockAnnotation) {
		return fmt.Errorf("metadata.annotations[%s]: missing; name the lock there", v1alpha1.LockAnnotation)
	}
	if slices.ContainsFunc(grammar.SplitList(a[v1alpha1.LockAnnotation]), func(name string) bool { return !isLockName(name) }) {
		return a.invalid(v1alpha1.LockAnnotation,
			"must be the name of a DistLock (lowercase letters, digits, - and dots), a comma-separated list of names, or NAMESPACE/NAME")
	}
	return nil
}

func isLockName(name string) bool {
	if namespace, local, qualified := strings.Cut(name, "/"); qualified {
		return len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(local)) == 0
	}
	return len(validation.IsDNS1123Subdomain(name)) == 0
}

// IsLockSet reports whether one request can name all these locks: each once, and at most MaxLocks.
func IsLockSet(names []string) bool {
	return len(names) <= MaxLocks && len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names)
}

func (a annotations) multiLockRules(r Request) []rule {
	const key = v1alpha1.LockAnnotation
	single := !r.IsMultiLock()
	hasSingleLockOption := a.has(v1alpha1.PermitsAnnotation) || a.has(v1alpha1.OnceAnnotation)
	return []rule{
		{key, IsLockSet(grammar.SplitList(r.Lock)), fmt.Sprint("must name each lock once, and at most ", MaxLocks)},
		{
			key, single || !hasSingleLockOption,
			"names multiple locks, which distlock.dev/permits and distlock.dev/once do not support; remove them, or name one lock",
		},
		{key, single || !strings.Contains(r.Lock, "/"), "names multiple locks, so all must be in this namespace"},
	}
}

func (a annotations) modeRules(r Request) []rule {
	const key = v1alpha1.PermitsAnnotation
	permits := valueOf(r.Permits)
	return []rule{
		{v1alpha1.ModeAnnotation, r.Mode != nil, modeRule},
		{key, permits > 0 && permits <= maxPermits && a[key] == strconv.Itoa(int(permits)), permitsRule},
		{key, permits == 1 || r.Mode == nil || *r.Mode == v1alpha1.Shared, "requires mode Shared; remove it, or set distlock.dev/mode to Shared"},
	}
}

func (a annotations) waitRules(r Request) []rule {
	const ahead, timeout = v1alpha1.AheadAnnotation, v1alpha1.WaitTimeoutAnnotation
	isDuration := func(key string) bool {
		return a.canonical(key) != "" && durationPattern.MatchString(strings.TrimSpace(a[key]))
	}
	return []rule{
		{ahead, isDuration(ahead) && a.duration(ahead) <= MaxAhead, "must be a duration of at most an hour, such as 10m or 90s"},
		{
			timeout, isDuration(timeout) && r.Timeout > 0,
			"must be a positive duration, such as 30m, 1.5h or 1d; to disable waiting, set distlock.dev/if-held to Skip",
		},
		{v1alpha1.IfHeldAnnotation, r.Skip || a.canonical(v1alpha1.IfHeldAnnotation) == "Wait", "must be Wait or Skip"},
		{timeout, !r.Skip, "cannot be combined with distlock.dev/if-held Skip; remove one of them"},
	}
}

func (a annotations) onceRules(r Request) []rule {
	const key = v1alpha1.OnceAnnotation
	return []rule{
		{key, grammar.IsWorkName(a[key]), grammar.WorkNameRule},
		{
			key, !r.Skip && (r.Mode == nil || *r.Mode == v1alpha1.Exclusive) && valueOf(r.Permits) <= 1,
			"requires an Exclusive request that waits; remove distlock.dev/if-held, distlock.dev/mode and distlock.dev/permits",
		},
	}
}

func (a annotations) supersedeRules(r Request) []rule {
	const group, running = v1alpha1.SupersedeAnnotation, v1alpha1.SupersedeRunningAnnotation
	cancels := a.cancels() == "true"
	return []rule{
		{group, grammar.IsWorkName(a[group]), grammar.WorkNameRule},
		{group, !slices.Contains(grammar.Booleans, strings.ToLower(a[group])), "is not a switch; name the group of Jobs that replace each other, such as deploy"},
		{group, !r.IsMultiLock(), "does not support multiple locks; remove it, or name one lock"},
		{group, !r.Skip, "cannot be combined with distlock.dev/if-held Skip, which never waits; remove one of them"},
		{running, cancels || a.cancels() == "false", `must be "true" or "false"`},
		{
			running, !cancels || !a.has(v1alpha1.OnceAnnotation),
			"cannot be combined with distlock.dev/once, because work that is canceled as it succeeds would run again; remove one of them",
		},
		{running, !cancels || a.has(group), "requires a group; set distlock.dev/supersede"},
	}
}
