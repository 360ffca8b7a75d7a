package agent

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	openapiv3 "github.com/google/gnostic-models/openapiv3"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The OpenAPI description matches what the agent serves.
func TestOpenAPI_MatchesHandlers(t *testing.T) {
	if _, err := openapiv3.ParseDocument(openapi); err != nil {
		t.Errorf("it is not as OpenAPI wants it: %v", err)
	}
	var description struct {
		Paths      map[string]map[string]any `json:"paths"`
		Components struct {
			Schemas map[string]struct {
				Properties map[string]any `json:"properties"`
			} `json:"schemas"`
		} `json:"components"`
	}
	fixture.Must(t, yaml.Unmarshal(openapi, &description))
	served := 0
	for path, operations := range description.Paths {
		for method := range operations {
			if method == "parameters" {
				continue
			}
			served++
			r := httptest.NewRequest(strings.ToUpper(method), path, strings.NewReader("not JSON"))
			r.Host = "localhost"
			w := httptest.NewRecorder()
			(&Agent{}).handler(t.Context()).ServeHTTP(w, r)
			if w.Code == http.StatusNotFound {
				t.Errorf("%s %s is not served", method, path)
			}
		}
	}
	if served != 5 {
		t.Errorf("it has %d requests", served)
	}
	fieldsOf := func(schema string) []string {
		return slices.Sorted(maps.Keys(description.Components.Schemas[schema].Properties))
	}
	if want := slices.Sorted(maps.Keys((&request{}).fields())); !slices.Equal(fieldsOf("Request"), want) {
		t.Errorf("a request has the fields %v, and not %v", want, fieldsOf("Request"))
	}
	var want []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[line]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		want = append(want, name)
	}
	slices.Sort(want)
	if !slices.Equal(fieldsOf("Hold"), want) {
		t.Errorf("a line has the fields %v, and not %v", want, fieldsOf("Hold"))
	}
}
