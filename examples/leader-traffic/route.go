package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/fence"
)

// repairInterval is how often the leader repeats its selection, which is lost if someone replaces the Service.
const repairInterval = 10 * time.Second

// route connects a Service to this process's pod.
type route struct {
	pods     typedcorev1.PodInterface
	services typedcorev1.ServiceInterface
	pod      string
	service  string
}

func newRoute(service string) (*route, error) {
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), &clientcmd.ConfigOverrides{})
	config, err := loader.ClientConfig()
	if err != nil {
		return nil, err
	}
	config.Timeout = repairInterval
	core, err := typedcorev1.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	namespace = cmp.Or(os.Getenv("POD_NAMESPACE"), namespace)
	pod := cmp.Or(os.Getenv("POD_NAME"), hostname)
	return &route{pods: core.Pods(namespace), services: core.Services(namespace), pod: pod, service: service}, nil
}

// keep points the Service at this pod until ctx ends. It fails if the first attempt does, so that a leader without
// traffic steps down. Later errors leave the selection in place, so they are only logged.
func (r *route) keep(ctx context.Context, token int64) error {
	if err := r.selectPod(ctx, token); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(repairInterval):
		}
		if err := r.selectPod(ctx, token); err != nil {
			log.Println("repeating the selection:", err)
		}
	}
}

// selectPod points the Service at this pod, unless a later leader has already selected its own.
func (r *route) selectPod(ctx context.Context, token int64) error {
	label := "leader.example.com/" + r.service
	value := strconv.FormatInt(token, 10)
	patch := fmt.Appendf(nil, `{"metadata": {"labels": {%q: %q}}}`, label, value)
	if _, err := r.pods.Patch(ctx, r.pod, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return err
	}
	_, err := fence.Update(ctx, r.services, r.service, token, func(service *corev1.Service) error {
		service.Spec.Selector = map[string]string{label: value}
		return nil
	})
	return err
}
