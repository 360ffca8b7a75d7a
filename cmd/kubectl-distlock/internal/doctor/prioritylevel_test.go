package doctor

import (
	"path/filepath"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// addPriorityLevel expects a warning until the level is installed. A user who may not read the level gets no finding.
func (p brokenCluster) addPriorityLevel() {
	p.shows("PriorityLevelMissing (warning): The optional PriorityLevelConfiguration", "Problems: 0.")

	config := rest.CopyConfig(p.config)
	config.Impersonate.UserName = "nobody"
	nobody, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(p, err)
	check := &Check{}
	(&doctor{Client: nobody}).checkPriorityLevel(p.Context(), check)
	if check.status() != "ok" {
		p.Errorf("without the permission, the check is %+v", check)
	}

	file := filepath.Join(env.Root(p.T), "dist", "priority-level.yaml")
	p.follow(remedy.AddPriorityLevel, func() error {
		_, err := cluster.Kubectl(p.Context(), "apply", "--server-side", "-f", file)
		return err
	})
	fixture.Must(p, p.Delete(p.Context(), &flowcontrolv1.FlowSchema{ObjectMeta: metav1.ObjectMeta{Name: priorityLevel}}))
	p.shows("PriorityLevelMissing (warning): The optional FlowSchema")
}
