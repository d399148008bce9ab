package api

import (
	"net/http"
	"runtime"

	"github.com/dunlindb/dunlin/api/web"
)

func (a *api) livez(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	return writeText(w, "ok\n")
}

// readyz answers 200 even if the disk is full. Otherwise a load balancer would send the node no reads either. Replicas with free
// space coordinate the writes that this node gets.
//
// Health checks have no credentials, or forgotten ones, so they are answered whatever they give. Where credentials are required, only
// with them the answer has reasons.
func (a *api) readyz(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	_, refusal := a.identify(r)
	err := a.deps.Cluster.Ready()
	switch known := refusal == nil || !a.required.Load(); {
	case err != nil && !known:
		return notReadyForStrangers()
	case err != nil:
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", err.Error())
	case !known:
		return writeText(w, "ok\n")
	}
	text := "ok\n"
	for _, line := range a.deps.Cluster.Degraded() {
		text += "degraded: " + line + "\n"
	}
	if warning := a.exposed(); warning != "" && r.URL.Query().Has("verbose") {
		text += "warning: " + warning + "\n"
	}
	return writeText(w, text)
}

func writeText(w http.ResponseWriter, text string) *web.Problem {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write([]byte(text)) // a client that has gone away needs no answer
	return nil
}

func (a *api) version(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	return web.WriteJSON(w, http.StatusOK, struct {
		Version  string `json:"version"`
		Commit   string `json:"commit"`
		Modified bool   `json:"modified"`
		Go       string `json:"go"`
		Node     string `json:"node"`
		ID       string `json:"id"`
	}{a.deps.Build.Version, a.deps.Build.Commit, a.deps.Build.Modified, runtime.Version(), a.deps.Name, a.deps.Self.String()})
}
