package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEachFileHasItsTypeAndThePolicy(t *testing.T) {
	err := fs.WalkDir(site, "site", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name := strings.TrimPrefix(path, "site/")
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/console/"+name, nil)
		p := Serve(w, r, name)
		if h := w.Header(); p != nil || w.Body.Len() == 0 || h.Get("Content-Type") == "" || h.Get("Content-Security-Policy") != policy {
			t.Errorf("%s: %v, %v", name, p, h)
		}
		r.Header.Set("If-None-Match", w.Header().Get("ETag"))
		if w = httptest.NewRecorder(); Serve(w, r, name) != nil || w.Code != http.StatusNotModified {
			t.Errorf("%s again: %d", name, w.Code)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestOtherNamesAreNotFound(t *testing.T) {
	for _, name := range []string{"nope.js", "pages", "pages/", "../console.go", "/app.js"} {
		if p := Serve(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil), name); p == nil || p.Status != http.StatusNotFound {
			t.Errorf("%s: %v", name, p)
		}
	}
}

func TestOnlyBrowsersAreRedirectedFromTheRoot(t *testing.T) {
	for _, c := range []struct {
		method, path, accept string
		want                 bool
	}{
		{"GET", "/", "text/html,*/*;q=0.8", true},
		{"GET", "/console", "*/*", true},
		{"GET", "/", "*/*", false},
		{"POST", "/", "text/html", false},
		{"GET", "/other", "text/html", false},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, c.path, nil)
		r.Header.Set("Accept", c.accept)
		if got := Redirect(w, r); got != c.want || (w.Header().Get("Location") == "console/") != c.want {
			t.Errorf("%+v: %v, %v", c, got, w.Header())
		}
	}
}
