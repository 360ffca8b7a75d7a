package reconciler

import (
	"cmp"
	"context"
	"strconv"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// podPages serves a number of pods, and records its largest response.
type podPages struct {
	client.Reader
	pods, largest int
}

func (p *podPages) List(_ context.Context, list client.ObjectList, opts ...client.ListOption) error {
	options := (&client.ListOptions{}).ApplyOptions(opts)
	served, _ := strconv.Atoi(options.Continue)
	size := min(cmp.Or(int(options.Limit), p.pods), p.pods-served)
	p.largest = max(p.largest, size)
	list.(*corev1.PodList).Items = make([]corev1.Pod, size)
	if served+size < p.pods {
		list.SetContinue(strconv.Itoa(served + size))
	}
	return nil
}

// The pods of a large Job are never in memory all at once.
func TestVisitPods_ReadsInPages(t *testing.T) {
	server := &podPages{pods: 20_001}
	visited := 0
	err := visitPods(t.Context(), server, "app", "job", fields.Everything(), 0, func(*corev1.Pod) { visited++ })
	if err != nil || visited != server.pods || server.largest > podPageSize {
		t.Errorf("visited %d pods, up to %d at once, with error %v", visited, server.largest, err)
	}
}
