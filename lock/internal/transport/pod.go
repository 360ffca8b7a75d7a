package transport

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/retry"
)

// This file runs after a claim has disappeared. It tells backend.PodOwner whether the client's pod is in this cluster.
// If it is not, the garbage collector would delete every claim that names the pod as its owner.

// podUIDKey is where the API server reports the pod of a service account token that it has issued.
const podUIDKey = "authentication.kubernetes.io/pod-uid"

// KnowsPod reports whether the API server confirms that a pod is in its cluster: it has issued the client's token for
// that pod, or it lets the client read the pod. A denial is not an error.
func (c *Conn) KnowsPod(ctx context.Context, name string, uid types.UID) (bool, error) {
	var review struct {
		Status struct {
			UserInfo struct {
				Extra map[string][]string `json:"extra"`
			} `json:"userInfo"`
		} `json:"status"`
	}
	request := c.rest.Post().AbsPath("/apis/authentication.k8s.io/v1/selfsubjectreviews").
		SetHeader("Content-Type", runtime.ContentTypeJSON).
		Body([]byte(`{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}`))
	if err := askIfAllowed(ctx, request, &review); err != nil {
		return false, err
	}
	if slices.Contains(review.Status.UserInfo.Extra[podUIDKey], string(uid)) {
		return true, nil
	}
	var pod struct {
		Metadata struct {
			UID types.UID `json:"uid"`
		} `json:"metadata"`
	}
	err := askIfAllowed(ctx, c.request(http.MethodGet, "pods").AbsPath("/api/v1").Name(name), &pod)
	return pod.Metadata.UID == uid, err
}

// askIfAllowed decodes a response whose type the client does not import. It leaves result unchanged if the API server
// rejects the request.
func askIfAllowed(ctx context.Context, request *rest.Request, result any) error {
	ctx, cancel := context.WithTimeout(ctx, retry.RequestTimeout)
	defer cancel()
	body, err := request.DoRaw(ctx)
	switch {
	case retry.Rejected(err):
		return nil
	case err != nil:
		return err
	}
	return json.Unmarshal(body, result)
}
