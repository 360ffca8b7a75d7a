package policy

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// requests lists valid and invalid requests. Each is checked on a Job, and in both places on a CronJob. A rejection
// must start with the field's path.
var requests = []struct {
	name  string
	edits []edit
	want  string // the rejection message, starting at the field; empty if it is admitted
}{
	{"a lock alone is enough", []edit{locked}, ""},
	{"a lock may be shared", []edit{locked, mode("Shared")}, ""},
	{"a lock may be exclusive", []edit{locked, mode("Exclusive")}, ""},
	{"permits go with a shared lock", []edit{locked, mode("Shared"), permits("3")}, ""},
	{"permits without a mode leave it to the lock", []edit{locked, permits("1000000")}, ""},
	{"one permit goes with an exclusive lock", []edit{locked, mode("Exclusive"), permits("1")}, ""},
	{"a lock's name may have dots", []edit{lock("nightly.reports-2")}, ""},
	{"a lock's name may have 253 characters", []edit{lock(strings.Repeat("abcdefg.", 31) + "abcde")}, ""},
	{"a Job may want several locks", []edit{lock("a,b.c,d,e,f,g,h,i"), mode("Shared"), annotate("distlock.dev/if-held", "Skip")}, ""},
	{"the Job controller may be named", []edit{locked, managedBy(batchv1.JobControllerName)}, ""},
	{"an explicit manualSelector false is no harm", []edit{locked, spec(func(s *batchv1.JobSpec) { s.ManualSelector = ptr.To(false) })}, ""},
	{"a queue that holds back pods is no harm", []edit{locked, labelPods("queue", "root.default"), annotatePods("scheduling.volcano.sh/queue-name", "q")}, ""},
	{"other annotations and labels are no harm", []edit{locked, annotate("example.com/lock", "x"), label("app", "x")}, ""},
	{"the gate's own labels are no harm", []edit{locked, label("distlock.dev/gated", "true"), labelPods("distlock.dev/gated", "true")}, ""},
	{"an explicit suspend false is no harm", []edit{locked, spec(func(s *batchv1.JobSpec) { s.Suspend = ptr.To(false) })}, ""},

	{"an unknown annotation is rejected", []edit{locked, annotate("distlock.dev/lease", "1")}, "metadata.annotations[distlock.dev/lease]: unknown or reserved annotation"},
	{"a misspelt annotation is rejected", []edit{annotate("distlock.dev/locks", "nightly")}, "metadata.annotations[distlock.dev/locks]: unknown or reserved annotation"},
	{"a token on the Job is rejected", []edit{locked, annotate("distlock.dev/fencing-token", "7")}, "metadata.annotations[distlock.dev/fencing-token]: unknown or reserved annotation"},
	{"a label for the lock is rejected", []edit{label("distlock.dev/lock", "nightly")}, "metadata.labels[distlock.dev/lock]: unknown label"},
	{"a mode without a lock is rejected", []edit{mode("Shared")}, "metadata.annotations[distlock.dev/lock]: missing"},
	{"permits without a lock are rejected", []edit{permits("2")}, "metadata.annotations[distlock.dev/lock]: missing"},
	{"an empty lock name is rejected", []edit{lock("")}, rejectionOf("lock", "", "must be the name of a DistLock")},
	{"quotes and lines in a lock name stay what they are", []edit{lock("a\"\nb")}, rejectionOf("lock", "a\"\nb", "must be the name of a DistLock")},
	{"upper case in a lock name is rejected", []edit{lock("Nightly")}, rejectionOf("lock", "Nightly", "must be the name of a DistLock")},
	{"a lock has one namespace", []edit{lock("a/b/c")}, rejectionOf("lock", "a/b/c", "must be the name of a DistLock")},
	{"a namespace without a lock name is rejected", []edit{lock("other/")}, rejectionOf("lock", "other/", "must be the name of a DistLock")},
	{"several locks are of one namespace", []edit{lock("a,other/b")}, rejectionOf("lock", "a,other/b", "names multiple locks, so all must be in this namespace")},
	{"a second lock that YAML has split off is rejected", []edit{lock("a"), annotate("b", "")}, "metadata.annotations[b]: has no value, so it may be part of an unquoted list"},
	{"an annotation without a value is no harm if it has a prefix", []edit{locked, annotate("example.com/b", "")}, ""},
	{"a trailing comma is rejected", []edit{lock("a,")}, rejectionOf("lock", "a,", "must be the name of a DistLock")},
	{"a lock named twice is rejected", []edit{lock("a,b,a")}, rejectionOf("lock", "a,b,a", "must name each lock once, and at most 8")},
	{"nine locks are rejected", []edit{lock("a,b,c,d,e,f,g,h,i")}, rejectionOf("lock", "a,b,c,d,e,f,g,h,i", "must name each lock once, and at most 8")},
	{"permits of several locks are rejected", []edit{lock("a,b"), permits("1")}, rejectionOf("lock", "a,b", "names multiple locks")},
	{"work to do once under several locks is rejected", []edit{lock("a,b"), annotate("distlock.dev/once", "x")}, rejectionOf("lock", "a,b", "names multiple locks")},
	{"an overlong lock name is rejected", []edit{lock(strings.Repeat("abcdefg.", 31) + "abcdef")}, rejectionOf("lock", strings.Repeat("abcdefg.", 31)+"abcdef", "must be the name of a DistLock")},
	{"an unknown mode is rejected", []edit{locked, mode("alone")}, rejectionOf("mode", "alone", "must be Exclusive or Shared")},
	{"an empty mode is rejected", []edit{locked, mode("")}, rejectionOf("mode", "", "must be Exclusive or Shared")},
	{"zero permits are rejected", []edit{locked, permits("0")}, rejectionOf("permits", "0", "must be a whole number from 1 to 1000000")},
	{"negative permits are rejected", []edit{locked, permits("-1")}, rejectionOf("permits", "-1", "must be a whole number from 1 to 1000000")},
	{"permits with a leading zero are rejected", []edit{locked, permits("01")}, rejectionOf("permits", "01", "must be a whole number from 1 to 1000000")},
	{"half a permit is rejected", []edit{locked, permits("1.5")}, rejectionOf("permits", "1.5", "must be a whole number from 1 to 1000000")},
	{"empty permits are rejected", []edit{locked, permits("")}, rejectionOf("permits", "", "must be a whole number from 1 to 1000000")},
	{"permits in words are rejected", []edit{locked, permits("two")}, rejectionOf("permits", "two", "must be a whole number from 1 to 1000000")},
	{"more than a million permits are rejected", []edit{locked, permits("1000001")}, rejectionOf("permits", "1000001", "must be a whole number from 1 to 1000000")},
	{"permits beyond any integer are rejected", []edit{locked, permits(strings.Repeat("9", 30))}, rejectionOf("permits", strings.Repeat("9", 30), "must be a whole number from 1 to 1000000")},
	{"permits with an exclusive lock are rejected", []edit{locked, mode("Exclusive"), permits("2")}, rejectionOf("permits", "2", "requires mode Shared")},
	{"a Job may be ahead of others", []edit{locked, annotate("distlock.dev/ahead", "1h")}, ""},
	{"more than an hour ahead is rejected", []edit{locked, annotate("distlock.dev/ahead", "61m")}, rejectionOf("ahead", "61m", "must be a duration of at most an hour")},
	{"minutes without a unit are rejected", []edit{locked, annotate("distlock.dev/ahead", "10")}, rejectionOf("ahead", "10", "must be a duration of at most an hour")},
	{"a negative priority is rejected", []edit{locked, annotate("distlock.dev/ahead", "-5m")}, rejectionOf("ahead", "-5m", "must be a duration of at most an hour")},
	{"a Job may supersede its group", []edit{locked, supersede("deploy"), supersedeRunning("True")}, ""},
	{"run-once work may be superseded", []edit{locked, supersede("deploy"), supersedeRunning("false"), annotate("distlock.dev/once", "v2")}, ""},
	{"an empty group is rejected", []edit{locked, supersede("")}, rejectionOf("supersede", "", "must be 1 to 100 letters")},
	{"a boolean group is rejected", []edit{locked, supersede("true")}, rejectionOf("supersede", "true", "is not a switch")},
	{"a group with two locks is rejected", []edit{annotate("distlock.dev/lock", "a,b"), supersede("deploy")}, rejectionOf("supersede", "deploy", "does not support multiple locks")},
	{"a group that never waits is rejected", []edit{locked, supersede("deploy"), annotate("distlock.dev/if-held", "skip")}, rejectionOf("supersede", "deploy", "cannot be combined with distlock.dev/if-held")},
	{"canceling without a group is rejected", []edit{locked, supersedeRunning("true")}, rejectionOf("supersede-running", "true", "requires a group")},
	{"canceling takes a boolean", []edit{locked, supersede("deploy"), supersedeRunning("deploy")}, rejectionOf("supersede-running", "deploy", `must be "true" or "false"`)},
	{"canceling run-once work is rejected", []edit{locked, supersede("deploy"), supersedeRunning("true"), annotate("distlock.dev/once", "v2")}, rejectionOf("supersede-running", "true", "cannot be combined with distlock.dev/once")},
	{"a Job may wait at most", []edit{locked, annotate("distlock.dev/wait-timeout", "1h30m")}, ""},
	{"a zero timeout is rejected", []edit{locked, annotate("distlock.dev/wait-timeout", "0s")}, rejectionOf("wait-timeout", "0s", "must be a positive duration, such as 30m, 1.5h or 1d; to disable waiting")},
	{"an empty timeout is rejected", []edit{locked, annotate("distlock.dev/wait-timeout", "")}, rejectionOf("wait-timeout", "", "must be a positive duration")},
	{"a timeout in words is rejected", []edit{locked, annotate("distlock.dev/wait-timeout", "half an hour")}, rejectionOf("wait-timeout", "half an hour", "must be a positive duration")},
	{"a Job may skip a lock that is held", []edit{locked, annotate("distlock.dev/if-held", "Skip")}, ""},
	{"if-held Wait is accepted", []edit{locked, annotate("distlock.dev/if-held", "Wait"), annotate("distlock.dev/wait-timeout", "5m")}, ""},
	{"a timeout with a spelled-out unit is rejected", []edit{locked, annotate("distlock.dev/wait-timeout", "30 minutes")}, rejectionOf("wait-timeout", "30 minutes", "must be a positive duration")},
	{"if-outdated is accepted in any case", []edit{locked, annotate("distlock.dev/if-outdated", " fail")}, ""},
	{"a Job may name a pause", []edit{locked, annotate("distlock.dev/during-pause", "inc-7")}, ""},
	{
		"a pause with several locks is rejected", []edit{lock("a,b"), annotate("distlock.dev/during-pause", "inc-7")},
		rejectionOf("during-pause", "inc-7", "requires one lock; remove it, or keep only the lock that protects the Job's data in distlock.dev/lock"),
	},
	{"a list of pauses is rejected", []edit{locked, annotate("distlock.dev/during-pause", "a,b")}, rejectionOf("during-pause", "a,b", "must be the ID of one pause")},
	{"if-outdated Run is accepted", []edit{locked, annotate("distlock.dev/if-outdated", "Run")}, ""},
	{"an unknown if-outdated value is rejected", []edit{locked, annotate("distlock.dev/if-outdated", "Replace")}, rejectionOf("if-outdated", "Replace", "must be Run or Fail")},
	{"a misspelled Skip is rejected", []edit{locked, annotate("distlock.dev/if-held", "Skipp")}, rejectionOf("if-held", "Skipp", "must be Wait or Skip")},
	{"any case, spaces and days are accepted", []edit{lock("a, b"), mode("shared"), annotate("distlock.dev/wait-timeout", "1d12h")}, ""},
	{"a lock of another namespace is accepted", []edit{lock("shared/ledger")}, ""},
	{"a namespace with a dot is rejected", []edit{lock("a.b/ledger")}, rejectionOf("lock", "a.b/ledger", "must be the name of a DistLock")},
	{"an unknown if-held value is rejected", []edit{locked, annotate("distlock.dev/if-held", "drop")}, rejectionOf("if-held", "drop", "must be Wait or Skip")},
	{"work may have a name", []edit{locked, annotate("distlock.dev/once", "schema-42")}, ""},
	{"work without a name is rejected", []edit{locked, annotate("distlock.dev/once", "")}, rejectionOf("once", "", "must be 1 to 100 letters")},
	{"run-once work whose Job is deleted immediately is rejected", []edit{locked, annotate("distlock.dev/once", "a"), spec(func(s *batchv1.JobSpec) { s.TTLSecondsAfterFinished = new(int32) })}, "spec.ttlSecondsAfterFinished: 0 is too short with distlock.dev/once"},
	{"a day in seconds is a duration", []edit{locked, annotate("distlock.dev/wait-timeout", "86400s")}, ""},
	{"a name with spaces is rejected", []edit{locked, annotate("distlock.dev/once", "a b")}, rejectionOf("once", "a b", "must be 1 to 100 letters")},
	{"Shared run-once work is rejected", []edit{locked, mode("Shared"), annotate("distlock.dev/once", "a")}, rejectionOf("once", "a", "requires an Exclusive request that waits")},
	{"run-once work may have a timeout", []edit{locked, annotate("distlock.dev/wait-timeout", "30m"), annotate("distlock.dev/once", "a")}, ""},
	{"run-once work must wait", []edit{locked, annotate("distlock.dev/if-held", "Skip"), annotate("distlock.dev/once", "a")}, rejectionOf("once", "a", "requires an Exclusive request that waits")},
	{"a timeout without waiting is rejected", []edit{locked, annotate("distlock.dev/if-held", "Skip"), annotate("distlock.dev/wait-timeout", "5m")}, rejectionOf("wait-timeout", "5m", "cannot be combined with distlock.dev/if-held Skip")},
	{"a mode on the pod template is rejected", []edit{locked, annotatePods("distlock.dev/mode", "Shared")}, "spec.template.metadata.annotations[distlock.dev/mode]: has no effect on the pod template"},
	{"an unknown label on the pod template is rejected", []edit{locked, labelPods("distlock.dev/lock", "nightly")}, "spec.template.metadata.labels[distlock.dev/lock]: unknown label"},
	{"the pod template may spell the request differently", []edit{locked, mode("shared"), annotatePods("distlock.dev/mode", "Shared ")}, ""},
	{"the gated label alone is rejected", []edit{label("distlock.dev/gated", "true")}, "metadata.annotations[distlock.dev/lock]: missing"},
	{"the gated label on the pod template alone is rejected", []edit{labelPods("distlock.dev/gated", "true")}, "metadata.annotations[distlock.dev/lock]: missing"},
	{"another controller of the Job is rejected", []edit{locked, managedBy("example.com/other")}, "spec.managedBy: not supported with distlock.dev/lock"},
	{"a JobSet's Job is rejected", []edit{locked, label("jobset.sigs.k8s.io/jobset-name", "s")}, "metadata.labels[jobset.sigs.k8s.io/jobset-name]: not supported with distlock.dev/lock"},
	{"an author's own DISTLOCK_NAME is rejected", []edit{locked, variables(corev1.EnvVar{Name: "DISTLOCK_NAME", Value: "other"})}, "spec.template.spec.containers[].env[DISTLOCK_NAME]: set by DistLock"},
	{"an author's own token is rejected", []edit{locked, variables(corev1.EnvVar{Name: "DISTLOCK_FENCING_TOKEN", Value: "7"})}, "spec.template.spec.containers[].env[DISTLOCK_FENCING_TOKEN]: set by DistLock"},
	{"a token from another annotation is rejected", []edit{locked, variables(fieldEnv("DISTLOCK_FENCING_TOKEN", "metadata.annotations['mine']"))}, "spec.template.spec.containers[].env[DISTLOCK_FENCING_TOKEN]: set by DistLock"},
	{"an author's own token in an init container is rejected", []edit{locked, initContainer(corev1.EnvVar{Name: "DISTLOCK_FENCING_TOKEN", Value: "7"})}, "spec.template.spec.containers[].env[DISTLOCK_FENCING_TOKEN]: set by DistLock"},
	{"a second DISTLOCK_NAME behind the right one is rejected", []edit{locked, variables(corev1.EnvVar{Name: "DISTLOCK_NAME", Value: "nightly"}, corev1.EnvVar{Name: "DISTLOCK_NAME", Value: "other"})}, "spec.template.spec.containers[].env[DISTLOCK_NAME]: set by DistLock"},
}

// rejectionOf returns the expected rejection message for an annotation.
func rejectionOf(key, value, what string) string {
	return fmt.Sprintf("metadata.annotations[distlock.dev/%s]: %q %s", key, value, what)
}

func lock(name string) edit    { return annotate("distlock.dev/lock", name) }
func mode(m string) edit       { return annotate("distlock.dev/mode", m) }
func permits(n string) edit    { return annotate("distlock.dev/permits", n) }
func managedBy(by string) edit { return spec(func(s *batchv1.JobSpec) { s.ManagedBy = &by }) }

func fieldEnv(name, path string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
}

// A Job's request is validated.
func TestCheckRequest_Job(t *testing.T) {
	for _, r := range requests {
		t.Run(r.name, func(t *testing.T) {
			expectFrom(t, author.Create(t.Context(), newJob("default", r.edits...), client.DryRunAll), "denied request: ", r.want)
		})
	}
}

// A request in a CronJob's job template is validated.
func TestCheckRequest_CronJobTemplate(t *testing.T) {
	for _, r := range requests {
		t.Run(r.name, func(t *testing.T) {
			at := "denied request: spec.jobTemplate."
			if strings.Contains(r.want, "[distlock.dev/lock]: missing") {
				at = "denied request: " // the right place is the CronJob's own metadata
			}
			expectFrom(t, author.Create(t.Context(), newCronJob("default", r.edits...), client.DryRunAll), at, r.want)
		})
	}
}

// A request in a CronJob's own metadata is validated.
func TestCheckRequest_CronJobMetadata(t *testing.T) {
	for _, r := range requests {
		t.Run(r.name, func(t *testing.T) {
			cron := newCronJob("default", r.edits...)
			cron.Annotations, cron.Spec.JobTemplate.Annotations = cron.Spec.JobTemplate.Annotations, nil
			at := ""
			if strings.HasPrefix(r.want, "metadata.annotations[") {
				at = "denied request: " // where the user wrote it
			}
			expectFrom(t, author.Create(t.Context(), cron, client.DryRunAll), at, r.want)
		})
	}
}

// A CronJob is validated again when it changes.
func TestCheckRequest_CronJobUpdate(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked)
	fixture.Must(t, author.Create(t.Context(), cron))
	cron.Spec.JobTemplate.Annotations["distlock.dev/mode"] = "together"
	expect(t, author.Update(t.Context(), cron), "spec.jobTemplate."+rejectionOf("mode", "together", "must be Exclusive or Shared"))
}

// Only a CronJob's own metadata can have if-done, whose one value is Skip. No rejection makes a forced apply delete anything.
func TestCheckRequest_IfDone(t *testing.T) {
	const misplaced = "metadata.annotations[distlock.dev/if-done]: is not supported here; set distlock.dev/if-done only in the metadata.annotations of the CronJob itself"
	declared := func(value string, edits ...edit) *batchv1.CronJob {
		cron := newCronJob("default", edits...)
		metav1.SetMetaDataAnnotation(&cron.ObjectMeta, v1alpha1.IfDoneAnnotation, value)
		return cron
	}
	onJob, onPods := annotate(v1alpha1.IfDoneAnnotation, "Skip"), annotatePods(v1alpha1.IfDoneAnnotation, "Skip")
	for name, c := range map[string]struct {
		object client.Object
		want   string
	}{
		"on a CronJob":      {object: declared("Skip", locked)},
		"in another case":   {object: declared(" skip", locked)},
		"another value":     {object: declared("true", locked), want: rejectionOf("if-done", "true", "must be Skip")},
		"no value":          {object: declared("", locked), want: rejectionOf("if-done", "", "must be Skip")},
		"without a lock":    {object: declared("Skip"), want: "metadata.annotations[distlock.dev/lock]: missing"},
		"in a jobTemplate":  {object: newCronJob("default", locked, onJob), want: "spec.jobTemplate." + misplaced},
		"repeated there":    {object: declared("Skip", locked, onJob), want: "spec.jobTemplate." + misplaced},
		"in a pod template": {object: declared("Skip", locked, onPods), want: "spec.jobTemplate.spec.template." + misplaced},
		"on a Job":          {object: newJob("default", locked, onJob), want: misplaced},
	} {
		t.Run(name, func(t *testing.T) {
			err := author.Create(t.Context(), c.object, client.DryRunAll)
			expectFrom(t, err, "denied request: ", c.want)
			if deletes(err) {
				t.Errorf("a forced apply would delete the object: %v", err)
			}
		})
	}
}

// A Boolean is no name for work, neither in a new object nor in an update. The message says how to avoid repeating the work.
func TestCheckRequest_BooleanOnceName(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked, annotate(v1alpha1.OnceAnnotation, "true-up"))
	fixture.Must(t, author.Create(t.Context(), cron))
	waiting := waitingJob(t, cron.Namespace)
	waiting.ResourceVersion = ""
	for _, name := range []string{"true", "False", "yes", "OFF"} {
		once, rejection := annotate(v1alpha1.OnceAnnotation, name), rejectionOf("once", name, "is not a switch")
		err := author.Create(t.Context(), newJob("default", locked, once), client.DryRunAll)
		expect(t, err, rejection)
		expect(t, err, "kubectl distlock run LOCK --once NAME -- true")
		expect(t, author.Create(t.Context(), newCronJob("default", locked, once), client.DryRunAll), "spec.jobTemplate."+rejection)

		for _, o := range []client.Object{cron.DeepCopy(), waiting.DeepCopy()} {
			o.SetAnnotations(map[string]string{v1alpha1.LockAnnotation: "nightly", v1alpha1.OnceAnnotation: name})
			err := author.Update(t.Context(), o, client.DryRunAll)
			expect(t, err, rejection)
			if deletes(err) {
				t.Errorf("a forced apply would delete %s: %v", o.GetName(), err)
			}
		}
	}
}

// A CronJob with an empty annotation must keep creating Jobs.
func TestCheckRequest_ExistingEmptyAnnotation(t *testing.T) {
	cron := newCronJob(newNamespace(t), annotate("b", ""))
	fixture.Must(t, author.Create(t.Context(), cron))
	cron.Spec.JobTemplate.Annotations[v1alpha1.LockAnnotation] = "a"
	expect(t, author.Update(t.Context(), cron, client.DryRunAll), "")
	cron.Spec.JobTemplate.Annotations["c"] = ""
	expect(t, author.Update(t.Context(), cron, client.DryRunAll), "spec.jobTemplate.metadata.annotations[c]: has no value")

	job := newJob(cron.Namespace, lock("a"), annotate("b", ""))
	job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	expect(t, author.Create(t.Context(), job, client.DryRunAll), "")
}

func expectFrom(t *testing.T, err error, at, want string) {
	t.Helper()
	if want != "" {
		want = at + want
	}
	expect(t, err, want)
}

// manualSelector is only valid with a selector. The API server itself refuses it for a
// CronJob.
func TestCheckRequest_ManualSelector(t *testing.T) {
	own := func(t *batchv1.JobTemplateSpec) {
		t.Spec.ManualSelector = ptr.To(true)
		t.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "x"}}
		t.Spec.Template.Labels["app"] = "x"
	}
	expect(t, author.Create(t.Context(), newJob("default", own), client.DryRunAll), "")
	expect(t, author.Create(t.Context(), newJob("default", own, locked), client.DryRunAll), "denied request: spec.manualSelector: not supported with distlock.dev/lock")
	expect(t, author.Create(t.Context(), newCronJob("default", own), client.DryRunAll), "spec.jobTemplate.spec.manualSelector: Unsupported value")
}

// Objects without a DistLock annotation or label are not validated.
func TestCheckRequest_UnmarkedObjects(t *testing.T) {
	edits := []edit{
		managedBy("example.com/other"), label("kueue.x-k8s.io/queue-name", "q"),
		variables(corev1.EnvVar{Name: "DISTLOCK_NAME", Value: "other"}), annotate("example.com/distlock.dev", "x"),
	}
	expect(t, author.Create(t.Context(), newJob("default", edits...), client.DryRunAll), "")
	cron := newCronJob("default", edits...)
	cron.Spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
	expect(t, author.Create(t.Context(), cron, client.DryRunAll), "")
}
