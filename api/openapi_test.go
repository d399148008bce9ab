package api

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"testing"
)

// description is what these tests read of the OpenAPI document. internal/proof/openapi checks the rest.
type description struct {
	Servers    []struct{ URL string }
	Paths      map[string]map[string]json.RawMessage // operations by method, and the "parameters" that they share
	Components struct {
		Parameters map[string]describedParameter
		Headers    map[string]any
	}
}

type describedParameter struct {
	Ref      string `json:"$ref"`
	Name, In string
}

type describedOperation struct {
	Parameters []describedParameter
	Security   *[]any
}

func decoded[T any](t *testing.T, text []byte) (v T) {
	t.Helper()
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func describe(t *testing.T, headers ...string) description {
	return decoded[description](t, newWorld(t, Options{Required: true}).want(200, "GET", "/openapi.json", "", headers...).Body.Bytes())
}

// query returns the sorted names of an operation's query parameters.
func (d description) query(op describedOperation) (names []string) {
	for _, p := range op.Parameters {
		if p.Ref != "" {
			p = d.Components.Parameters[path.Base(p.Ref)]
		}
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names
}

func TestOpenAPIHasEveryRoute(t *testing.T) {
	d := describe(t)
	for _, rt := range routes {
		method := strings.ToLower(rt.method)
		text := d.Paths[rt.path][method]
		if text == nil {
			t.Errorf("add %s %s to a file of api/openapi, and a request for it to internal/proof/openapi. Begin with:\n"+
				"  %[2]s:\n    %s:\n      operationId: …\n      summary: %s\n      parameters: # %s\n      responses:",
				rt.method, rt.path, method, rt.summary, strings.Join(rt.params, ", "))
			continue
		}
		delete(d.Paths[rt.path], method)
		if method == "get" {
			delete(d.Paths[rt.path], "head")
		}
		op := decoded[describedOperation](t, text)
		if got, want := d.query(op), slices.Sorted(slices.Values(rt.params)); !rt.anyQuery && !slices.Equal(got, want) {
			t.Errorf("%s %s has the query parameters\n%v in api/openapi, but\n%v in the route table", rt.method, rt.path, got, want)
		}
		if public := op.Security != nil && len(*op.Security) == 0; public && rt.right.to != toNothing {
			t.Errorf("%s %s needs credentials, but has `security: []` in api/openapi", rt.method, rt.path)
		}
	}
	for path, item := range d.Paths {
		for method := range item {
			if method != "parameters" {
				t.Errorf("api/openapi has %s %s, which is no route", method, path)
			}
		}
	}
}

func TestOpenAPINamesTheProxysPrefix(t *testing.T) {
	for prefix, want := range map[string]string{"": "/", "/store/": "/store", "//elsewhere.test": "/"} {
		if servers := describe(t, "X-Forwarded-Prefix", prefix).Servers; len(servers) != 1 || servers[0].URL != want {
			t.Errorf("behind %q: %v, want %s", prefix, servers, want)
		}
	}
}

func TestPagesMayReadEveryDescribedHeader(t *testing.T) {
	exposed := append(strings.Split(exposedHeaders, ", "), "Last-Modified") // which browsers always show
	for name := range describe(t).Components.Headers {
		if !slices.Contains(exposed, name) {
			t.Errorf("add %s to exposedHeaders in cors.go", name)
		}
	}
}
