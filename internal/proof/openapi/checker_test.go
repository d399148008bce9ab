package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

const (
	ndjson     = "application/x-ndjson" // the schema of this type describes one line
	objectType = "application/vnd.dunlin.object+json"
)

func init() {
	for _, media := range []string{ndjson, objectType, "application/merge-patch+json"} {
		openapi3filter.RegisterBodyDecoder(media, openapi3filter.JSONBodyDecoder)
	}
}

// loadDocument returns the document of a node, which must be valid, with its examples.
func loadDocument(t *testing.T, node string) (doc *openapi3.T) {
	var text []byte
	poll.Ready(t, patience, "the document is served", func() error {
		res, err := http.Get(node + "/openapi.json")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		text, err = io.ReadAll(res.Body)
		return err
	})
	doc, err := openapi3.NewLoader().LoadFromData(text)
	if err == nil {
		err = doc.Validate(t.Context())
	}
	if err != nil {
		t.Fatalf("%v\n%.300s", err, text)
	}
	return doc
}

// forbidUnknownFields closes the schemas. The published ones stay open, since later releases add fields.
func forbidUnknownFields(t *testing.T, doc *openapi3.T) {
	for name, ref := range doc.Components.Schemas {
		s := ref.Value
		if len(s.Properties) > 0 {
			s.AdditionalProperties.Has = new(false)
		}
		for field, property := range s.Properties {
			if items := property.Value.Items; items != nil {
				property = items
			}
			if property.Ref == "" && len(property.Value.Properties) > 0 {
				t.Errorf("%s.%s: give this object a schema of its own, so that generated clients have a name for it", name, field)
			}
		}
	}
}

// checker is a client that fails the test if a request or an answer does not fit the document.
type checker struct {
	t         *testing.T
	doc       *openapi3.T
	router    routers.Router
	node      string // the URL that it asks
	token     string
	succeeded map[string]bool // by operation id
}

func newChecker(t *testing.T, node, token string) checker {
	doc := loadDocument(t, node)
	forbidUnknownFields(t, doc)
	router, err := gorillamux.NewRouter(doc)
	if err != nil {
		t.Fatal(err)
	}
	return checker{t, doc, router, node, token, map[string]bool{}}
}

func (c checker) at(node string) checker { c.node = node; return c }

func (c checker) as(token string) checker { c.token = token; return c }

type answer struct {
	status int
	header http.Header
	body   []byte
}

// field returns a field of the JSON body as text.
func (a answer) field(name string) string {
	var fields map[string]any
	_ = json.Unmarshal(a.body, &fields) // the checker has validated it
	return fmt.Sprint(fields[name])
}

// want repeats a request such as "GET /livez" until it gets the status, since nodes may be busy or not ready. Headers are given as
// name, value, ….
func (c checker) want(status int, request, body string, headers ...string) answer {
	c.t.Helper()
	return c.until(func(a answer) bool { return a.status == status }, request, body, headers...)
}

// await repeats a GET until its answer contains a text.
func (c checker) await(path, text string) answer {
	c.t.Helper()
	return c.until(func(a answer) bool { return bytes.Contains(a.body, []byte(text)) }, "GET "+path, "")
}

func (c checker) until(done func(answer) bool, request, body string, headers ...string) (a answer) {
	c.t.Helper()
	poll.Eventually(c.t, patience, request, func() (err error) {
		c.t.Helper()
		if a, err = c.send(request, body, headers); err != nil || done(a) {
			return err
		}
		err = fmt.Errorf("%s: %d %s", request, a.status, a.body)
		if a.status == http.StatusBadRequest && !strings.HasSuffix(a.field("type"), ":membership") { // no repetition helps
			c.t.Fatal(err)
		}
		return err
	})
	return a
}

// send returns an error only if the node gave no answer.
func (c checker) send(request, body string, headers []string) (answer, error) {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.node+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return answer{}, err
	}
	defer res.Body.Close()
	a := answer{status: res.StatusCode, header: res.Header}
	if a.body, err = io.ReadAll(res.Body); err != nil {
		return a, err
	}
	in, err := c.checkRequest(req, []byte(body))
	if err != nil {
		c.t.Fatalf("%s does not fit api/openapi: %v", request, err)
	}
	if err := checkAnswer(in, a); err != nil {
		c.t.Errorf("the answer %d to %s does not fit api/openapi: %.600s\n%.2000s", a.status, request, err, a.body)
	}
	if a.status < http.StatusMultipleChoices {
		c.succeeded[in.Route.Operation.OperationID] = true
	}
	return a, nil
}

// documents splits a body into the parts that its schema describes.
func documents(h http.Header, body []byte) [][]byte {
	if h.Get("Content-Type") == ndjson {
		return slices.Collect(bytes.Lines(body))
	}
	return [][]byte{body}
}

func (c checker) checkRequest(req *http.Request, body []byte) (*openapi3filter.RequestValidationInput, error) {
	route, params, err := c.router.FindRoute(req)
	if err != nil {
		return nil, err
	}
	in := &openapi3filter.RequestValidationInput{Request: req, PathParams: params, Route: route,
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, SkipSettingDefaults: true}}
	for name := range req.Header {
		if !slices.Contains([]string{"Accept", "Authorization", "Content-Type"}, name) && route.Operation.Parameters.GetByInAndName("header", name) == nil {
			return nil, errors.New("no parameter for the header " + name)
		}
	}
	for _, part := range documents(req.Header, body) {
		req.Body = io.NopCloser(bytes.NewReader(part))
		if err := openapi3filter.ValidateRequest(req.Context(), in); err != nil {
			return nil, err
		}
	}
	return in, nil
}

// plainHeaders need no description. Every answer has Dunlin-Node.
var plainHeaders = []string{"Accept-Ranges", "Cache-Control", "Connection", "Content-Length", "Content-Security-Policy", "Content-Type", "Date",
	"Dunlin-Node", "Referrer-Policy", "Server", "Set-Cookie", "Vary", "X-Content-Type-Options"}

// checkAnswer is stricter than kin-openapi alone: it also refuses a status below 400, a header and a body that are not described.
func checkAnswer(in *openapi3filter.RequestValidationInput, a answer) error {
	responses := in.Route.Operation.Responses
	described := responses.Value(strconv.Itoa(a.status))
	if described == nil && a.status < http.StatusBadRequest {
		return errors.New("the status is not described")
	} else if described == nil {
		described = responses.Default()
	}
	known := slices.Clone(plainHeaders)
	for name := range described.Value.Headers {
		known = append(known, http.CanonicalHeaderKey(name))
	}
	for name := range a.header {
		if !slices.Contains(known, name) {
			return errors.New("the header " + name + " is not described")
		}
	}
	if len(a.body) > 0 && len(described.Value.Content) == 0 {
		return errors.New("the body is not described")
	}
	for _, part := range documents(a.header, a.body) {
		out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: a.status, Header: a.header}
		if err := openapi3filter.ValidateResponse(in.Request.Context(), out.SetBodyBytes(part)); err != nil {
			return err
		}
	}
	return nil
}
