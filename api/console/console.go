// Package console serves the pages under /console/. They are HTML, CSS and ES modules, embedded as they are in site/, and they
// call only public routes. DESIGN.md has their rules.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

//go:embed site
var site embed.FS

// policy lets a page load and call its own origin alone, and run no inline code.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
	"form-action 'none'; frame-ancestors 'none'; base-uri 'none'"

// types does not use package mime, whose answers depend on files of the machine.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Serve answers with a file of the console. The empty name is the page itself.
func Serve(w http.ResponseWriter, r *http.Request, name string) *web.Problem {
	if name == "" {
		name = "index.html"
	}
	return ServeFile(w, r, site, "site/"+name)
}

// ServeFile answers with a file of files, under the console's content policy. Browsers revalidate it by its ETag, so they never
// mix the files of two releases.
func ServeFile(w http.ResponseWriter, r *http.Request, files fs.FS, name string) *web.Problem {
	content, err := fs.ReadFile(files, name)
	if err != nil {
		return web.NewProblem(http.StatusNotFound, "not-found", "the console has no such file; it begins at /console/")
	}
	sum := sha256.Sum256(content)
	h := w.Header()
	h.Set("Content-Type", types[path.Ext(name)])
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", fmt.Sprintf(`"%x"`, sum[:12]))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	return nil
}

// Redirect sends a browser from / to the console, and any client from /console. It reports whether it has answered.
// The location is relative, so it holds behind a path prefix.
func Redirect(w http.ResponseWriter, r *http.Request) bool {
	browser := strings.Contains(r.Header.Get("Accept"), "text/html")
	if r.Method != http.MethodGet || r.URL.Path != "/console" && (r.URL.Path != "/" || !browser) {
		return false
	}
	w.Header().Set("Location", "console/")
	w.WriteHeader(http.StatusFound)
	return true
}
