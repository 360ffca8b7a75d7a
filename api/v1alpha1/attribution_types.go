package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Attribution says who acquired a hold, why, and until when. No lock decision depends on it.
type Attribution struct {
	// The username that the API server reports for the holder.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	User string `json:"user,omitempty"`
	// The name that the holder gives itself, such as anna@laptop or the user who started a
	// pipeline. It is not verified.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	DeclaredUser string `json:"declaredUser,omitempty"`
	// Why the lock is held.
	// +optional
	// +kubebuilder:validation:MaxLength=200
	Reason string `json:"reason,omitempty"`
	// The URL of the pipeline run or ticket.
	// +optional
	// +kubebuilder:validation:MaxLength=400
	Link string `json:"link,omitempty"`
	// When the hold ends unless it is extended, in UTC and whole seconds.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Pattern=`^.{10}T[0-9:]{8}Z$`
	EndTime *metav1.Time `json:"endTime,omitempty"`
}

// HoldAttribution is the Attribution of one hold.
type HoldAttribution struct {
	// The owner of the hold.
	// +required
	// +kubebuilder:validation:MaxLength=320
	Owner string `json:"owner"`

	Attribution `json:",inline"`
}

// Limits of an Attribution's fields in characters, and of their number in a lock's status.
const (
	MaxUser         = 253
	MaxDeclaredUser = 128
	MaxReason       = 200
	MaxLink         = 400
	MaxAttributions = 16
)
