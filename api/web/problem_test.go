package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestExtensionsAreMembersOfTheDocument(t *testing.T) {
	p := NewProblem(http.StatusNotFound, "absent", "{gone}")
	p.Acks = "2/3"
	p.Extend("values", []string{})
	p.Extend("context", "c")
	res := httptest.NewRecorder()
	p.Write(res)
	const want = `{"type":"urn:dunlin:problem:absent","title":"Not Found","status":404,"detail":"{gone}","retryable":false,"context":"c","values":[]}` + "\n"
	if res.Code != 404 || res.Body.String() != want || res.Header().Get(HeaderAcks) != "2/3" {
		t.Errorf("%d %v %s", res.Code, res.Header(), res.Body)
	}
}
