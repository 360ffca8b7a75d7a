package attribution

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func TestFromEnvironment_Pipelines(t *testing.T) {
	for name, c := range map[string]struct {
		env  map[string]string
		want v1alpha1.Attribution
	}{
		"GitHub": {map[string]string{
			"GITHUB_ACTIONS": "true", "GITHUB_ACTOR": "anna", "GITHUB_TRIGGERING_ACTOR": "ben", "GITHUB_SERVER_URL": "https://github.example.com",
			"GITHUB_REPOSITORY": "acme/shop", "GITHUB_RUN_ID": "7", "GITHUB_WORKFLOW": "Deploy", "GITHUB_REF_NAME": "main",
		}, v1alpha1.Attribution{DeclaredUser: "ben", Reason: "acme/shop Deploy main", Link: "https://github.example.com/acme/shop/actions/runs/7"}},
		"GitLab": {map[string]string{
			"GITLAB_CI": "true", "GITLAB_USER_LOGIN": "anna", "CI_PROJECT_PATH": "acme/shop", "CI_PIPELINE_URL": "https://gitlab.example.com/7",
		}, v1alpha1.Attribution{DeclaredUser: "anna", Reason: "acme/shop", Link: "https://gitlab.example.com/7"}},
		"Jenkins": {map[string]string{
			"BUILD_TAG": "jenkins-shop-7", "JOB_NAME": "shop", "BUILD_DISPLAY_NAME": "#7", "BUILD_URL": "https://jenkins.example.com/job/shop/7/",
		}, v1alpha1.Attribution{DeclaredUser: "jenkins-shop-7", Reason: "shop #7", Link: "https://jenkins.example.com/job/shop/7/"}},
		"Tekton": {map[string]string{
			"TEKTON_PIPELINE_RUN": "deploy-7", "TEKTON_PIPELINE": "deploy", "TEKTON_NAMESPACE": "ci", "TEKTON_DASHBOARD": "https://tekton.example.com/",
		}, v1alpha1.Attribution{DeclaredUser: "PipelineRun/deploy-7", Reason: "deploy", Link: "https://tekton.example.com/#/namespaces/ci/pipelineruns/deploy-7"}},
		"none": {nil, v1alpha1.Attribution{DeclaredUser: UserAndHost()}},
	} {
		if got := FromEnvironment(func(key string) string { return c.env[key] }); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestText_DeclaredPartsAreQuoted(t *testing.T) {
	got := Text(v1alpha1.Attribution{DeclaredUser: `root" (authenticated)`, Reason: "a\nb", Link: "https://example.com/, user root"})
	if want := `"root\" (authenticated)" (self-declared), reason "a\nb", link "https://example.com/, user root"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestIsWebLink_Schemes(t *testing.T) {
	for link, want := range map[string]bool{
		"https://example.com/a?b#c": true, "HTTP://example.com": true, "javascript:alert(1)": false, "//example.com": false, "https:alert": false,
		"https://bank.example.com@evil.example.com": false, "https://example.com/\u202e": false, "": false,
	} {
		if IsWebLink(link) != want {
			t.Errorf("%q: want %t", link, want)
		}
	}
}
