package lockfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The schema's limits on status.done.
const (
	maxRecords      = 200
	maxRecordLength = 128
)

// decodeLock decodes and checks one lock. With an error, it returns what it could decode.
func decodeLock(object json.RawMessage) (*v1alpha1.DistLock, error) {
	l := &v1alpha1.DistLock{}
	if err := json.Unmarshal(object, l); err != nil {
		return l, err
	}
	if want := v1alpha1.GroupVersion.String(); l.APIVersion != want {
		return l, fmt.Errorf("apiVersion: %.80q must be %s", l.APIVersion, want)
	}
	if err := checkSpecIsKnown(object); err != nil {
		return l, err
	}
	if problems := validation.IsDNS1123Subdomain(l.Name); len(problems) > 0 {
		return l, fmt.Errorf("metadata.name: %s", strings.Join(problems, "; "))
	}
	if problems := validation.IsDNS1123Label(l.Namespace); l.Namespace != "" && len(problems) > 0 {
		return l, fmt.Errorf("metadata.namespace: %.80q: %s", l.Namespace, strings.Join(problems, "; "))
	}
	if err := checkToken("spec.minFencingToken", l.Spec.MinFencingToken); err != nil {
		return l, err
	}
	if err := checkToken("status.fencingToken", l.Status.FencingToken); err != nil {
		return l, err
	}
	return l, checkRecords(l.Status.Done)
}

// checkSpecIsKnown fails for a setting that an import would drop.
func checkSpecIsKnown(object json.RawMessage) error {
	var parts struct {
		Spec json.RawMessage `json:"spec"`
	}
	if err := json.Unmarshal(object, &parts); err != nil || parts.Spec == nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(parts.Spec))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&v1alpha1.DistLockSpec{}); err != nil {
		return fmt.Errorf("spec: %w: if a newer version of DistLock has this field, use its plugin", err)
	}
	return nil
}

func checkToken(field string, token int64) error {
	if token < 0 || token > v1alpha1.MaxToken {
		return fmt.Errorf("%s: %d must be from 0 to %d", field, token, int64(v1alpha1.MaxToken))
	}
	return nil
}

func checkRecords(records []string) error {
	if len(records) > maxRecords {
		return fmt.Errorf("status.done: has %d records, but a lock has at most %d", len(records), maxRecords)
	}
	for i, work := range records {
		if work == "" || len(work) > maxRecordLength {
			return fmt.Errorf("status.done[%d]: %.140q must have 1 to %d characters", i, work, maxRecordLength)
		}
	}
	return nil
}
