package attribution

import (
	"cmp"
	"net/url"
	"os"
	"os/user"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
)

// FromEnvironment returns the pipeline run that the environment describes, or else the local user and host.
func FromEnvironment(getenv func(string) string) v1alpha1.Attribution {
	if run := PipelineRun(getenv); run != (v1alpha1.Attribution{}) {
		return run
	}
	return v1alpha1.Attribution{DeclaredUser: UserAndHost()}
}

// PipelineJob returns the name of the job within a pipeline run, or "".
func PipelineJob(getenv func(string) string) string {
	return cmp.Or(getenv("GITHUB_JOB"), getenv("CI_JOB_NAME"), getenv("STAGE_NAME"))
}

// PipelineRun returns the pipeline run that the environment describes, or the zero value.
func PipelineRun(getenv func(string) string) v1alpha1.Attribution {
	words := func(all ...string) string { return strings.Join(printable.Words(strings.Join(all, " ")), " ") }
	switch {
	case getenv("GITHUB_ACTIONS") == "true":
		return v1alpha1.Attribution{
			DeclaredUser: cmp.Or(getenv("GITHUB_TRIGGERING_ACTOR"), getenv("GITHUB_ACTOR")),
			Reason:       words(getenv("GITHUB_REPOSITORY"), getenv("GITHUB_WORKFLOW"), getenv("GITHUB_REF_NAME")),
			Link:         getenv("GITHUB_SERVER_URL") + "/" + getenv("GITHUB_REPOSITORY") + "/actions/runs/" + getenv("GITHUB_RUN_ID"),
		}
	case getenv("GITLAB_CI") == "true":
		return v1alpha1.Attribution{
			DeclaredUser: getenv("GITLAB_USER_LOGIN"), Reason: words(getenv("CI_PROJECT_PATH"), getenv("CI_COMMIT_REF_NAME")), Link: getenv("CI_PIPELINE_URL"),
		}
	case strings.HasPrefix(getenv("BUILD_TAG"), "jenkins-"):
		return v1alpha1.Attribution{ // BUILD_USER_ID requires the plugin build-user-vars
			DeclaredUser: cmp.Or(getenv("BUILD_USER_ID"), getenv("CHANGE_AUTHOR"), getenv("BUILD_TAG")),
			Reason:       words(getenv("JOB_NAME"), getenv("BUILD_DISPLAY_NAME")), Link: getenv("BUILD_URL"),
		}
	case getenv("TEKTON_PIPELINE_RUN") != "": // Tekton sets no variables, so the Tasks in pipelines/tekton set these
		a := v1alpha1.Attribution{DeclaredUser: "PipelineRun/" + getenv("TEKTON_PIPELINE_RUN"), Reason: getenv("TEKTON_PIPELINE")}
		if dashboard := strings.TrimSuffix(getenv("TEKTON_DASHBOARD"), "/"); dashboard != "" {
			a.Link = dashboard + "/#/namespaces/" + url.PathEscape(getenv("TEKTON_NAMESPACE")) + "/pipelineruns/" + url.PathEscape(getenv("TEKTON_PIPELINE_RUN"))
		}
		return a
	}
	return v1alpha1.Attribution{}
}

// UserAndHost returns USER@HOST, or only the host if the user has no name.
func UserAndHost() string {
	host, _ := os.Hostname()
	if u, err := user.Current(); err == nil {
		return u.Username + "@" + host
	}
	return host
}
