// Package kubeconfig explains why there is no usable kubeconfig.
package kubeconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
)

// Explain adds a remedy to an error from clientcmd, if it knows one. The remedy mentions the flags unless they are
// empty.
func Explain(files clientcmd.ConfigAccess, err error, flags string) error {
	if flags != "" {
		flags = ", or use " + flags
	}
	first := files.GetDefaultFilename()
	if _, missing := os.Stat(first); errors.Is(missing, fs.ErrNotExist) {
		if expectsToken(files) {
			return errors.New("no service account token found in /var/run/secrets/kubernetes.io/serviceaccount: " +
				"mount one there in this container, or set automountServiceAccountToken: true in its pod")
		}
		return fmt.Errorf("no kubeconfig found: looked for %s: set KUBECONFIG to the path of yours%s",
			strings.Join(files.GetLoadingPrecedence(), ", "), flags)
	}
	if clientcmd.IsEmptyConfig(err) {
		return fmt.Errorf("the kubeconfig %s has no current context: choose one with kubectl config use-context%s", first, flags)
	}
	return err
}

// expectsToken reports whether this process is in a pod, and was not told to use a kubeconfig.
func expectsToken(files clientcmd.ConfigAccess) bool {
	return os.Getenv("KUBERNETES_SERVICE_HOST") != "" && os.Getenv(clientcmd.RecommendedConfigPathEnvVar) == "" && !files.IsExplicitFile()
}
