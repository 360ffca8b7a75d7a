package workload

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func nightlyCronJob(name string) *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: name, UID: types.UID(name),
		Annotations: map[string]string{v1alpha1.LockAnnotation: "db", v1alpha1.OnceAnnotation: "nightly"},
	}}
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{
		Name: "main", Image: "billing/report:1", Command: []string{"report"}, Env: []corev1.EnvVar{{Name: "A"}, {Name: "B"}},
	}}
	return cron
}

// Only what a container does makes its work differ.
func TestDoSameWork_Containers(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*corev1.Container)
		same bool
	}{
		"tag":                {edit: func(c *corev1.Container) { c.Image = "billing/report:2" }, same: true},
		"digest":             {edit: func(c *corev1.Container) { c.Image = "billing/report@sha256:00" }, same: true},
		"registry":           {edit: func(c *corev1.Container) { c.Image = "registry.example.com/billing/report" }, same: true},
		"registry with port": {edit: func(c *corev1.Container) { c.Image = "mirror:5000/billing/report:1" }, same: true},
		"localhost":          {edit: func(c *corev1.Container) { c.Image = "localhost/billing/report" }, same: true},
		"name":               {edit: func(c *corev1.Container) { c.Name = "green" }, same: true},
		"order of variables": {edit: func(c *corev1.Container) { c.Env = []corev1.EnvVar{{Name: "B"}, {Name: "A"}} }, same: true},
		"repository":         {edit: func(c *corev1.Container) { c.Image = "sales/report:1" }},
		"command":            {edit: func(c *corev1.Container) { c.Command = nil }},
		"arguments":          {edit: func(c *corev1.Container) { c.Args = []string{"--all"} }},
		"variable":           {edit: func(c *corev1.Container) { c.Env[0].Value = "eu" }},
		"source of variables": {edit: func(c *corev1.Container) {
			c.EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{}}}
		}},
	} {
		edited := nightlyCronJob("copy")
		c.edit(&edited.Spec.JobTemplate.Spec.Template.Spec.Containers[0])
		if got := DoSameWork(nightlyCronJob("original"), edited); got != c.same {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// An image without a path is the same with the path that its registry implies.
func TestRepositoryOf_ImpliedPath(t *testing.T) {
	for _, image := range []string{"busybox", "busybox:1.37", "docker.io/library/busybox:1.37"} {
		if got := repositoryOf(image); got != "busybox" {
			t.Errorf("%s: got %s", image, got)
		}
	}
}

// Another CronJob counts only if it is unsuspended, and has the run's lock and name.
func TestOtherWorkWithNameOf_CronJobs(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(own, other *batchv1.CronJob)
		want string
	}{
		"another init container":  {edit: func(_, _ *batchv1.CronJob) {}, want: "other"},
		"lock with its namespace": {edit: func(_, other *batchv1.CronJob) { other.Annotations[v1alpha1.LockAnnotation] = "shop/db" }, want: "other"},
		"suspended":               {edit: func(_, other *batchv1.CronJob) { other.Spec.Suspend = new(true) }},
		"another lock":            {edit: func(_, other *batchv1.CronJob) { other.Annotations[v1alpha1.LockAnnotation] = "cache" }},
		"another name":            {edit: func(_, other *batchv1.CronJob) { other.Annotations[v1alpha1.OnceAnnotation] = "backup" }},
		"the run's owner is gone": {edit: func(own, _ *batchv1.CronJob) { own.UID = "recreated" }},
	} {
		own, other := nightlyCronJob("own"), nightlyCronJob("other")
		other.Spec.JobTemplate.Spec.Template.Spec.InitContainers = []corev1.Container{{Image: "dump"}}
		run := &batchv1.Job{ObjectMeta: *RequestOfRuns(own)}
		run.OwnerReferences = []metav1.OwnerReference{{Kind: "CronJob", Name: own.Name, UID: own.UID, Controller: new(true)}}
		c.edit(own, other)
		if got := OtherWorkWithNameOf(run, []batchv1.CronJob{*own, *other}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
