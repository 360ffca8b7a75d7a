package agent

import (
	"encoding/json"
	"net/http"
	"regexp"

	"github.com/distlock-dev/distlock/lock"
)

// TestCluster is the part of a locktest.Server with which an application's test ends a hold.
type TestCluster interface {
	Held(name string) bool
	Expire(name string)
}

// testKey is a key that a test sends as a string, or as the integer that it has passed to the Python client.
type testKey string

var jsonInteger = regexp.MustCompile(`^-?\d+$`)

// UnmarshalJSON keeps an integer's digits, however many there are.
func (k *testKey) UnmarshalJSON(data []byte) error {
	if jsonInteger.Match(data) {
		*k = testKey(data)
		return nil
	}
	return json.Unmarshal(data, (*string)(k))
}

// expire ends a lock's holds as lost. It responds once their clients have been told, so that their next check fails.
func (a *Agent) expire(w http.ResponseWriter, r *http.Request, body []byte) {
	name := r.PathValue("name")
	var key *testKey
	if len(body) > 0 {
		if err := decodeFields(body, map[string]any{"key": &key}, `{"key": "4711"}`); err != nil {
			reject(w, http.StatusBadRequest, "%v", err)
			return
		}
	}
	if key != nil {
		name = lock.Key(name, string(*key))
	}
	if !a.TestCluster.Held(name) {
		reject(w, http.StatusConflict, `DistLock %.260q: is not held: acquire it first, and for a per-key lock, send a body such as {"key": "4711"}`, name)
		return
	}
	a.TestCluster.Expire(name)
	for _, value := range a.holds.Range {
		if h := value.(*held); h.Context().Err() != nil {
			<-h.notified.Done()
		}
	}
	w.WriteHeader(http.StatusNoContent)
}
