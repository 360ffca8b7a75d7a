package protocol

import "strconv"

// ParseVersion returns a resourceVersion as a number, by which versions are ordered and tokens are issued. If it is not an
// integer of at most 63 bits, the result is zero and a [*strconv.NumError].
//
// It avoids package resourceversion, which the oldest supported apimachinery lacks.
func ParseVersion(resourceVersion string) (int64, error) {
	version, err := strconv.ParseInt(resourceVersion, 10, 64)
	if err != nil {
		return 0, err
	}
	return version, nil
}
