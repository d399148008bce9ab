package api

import (
	"errors"
	"net/http"
	"runtime"

	"github.com/dunlindb/dunlin/api/web"
)

func (a *api) livez(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	return writeText(w, "ok\n")
}

// readyz answers 200 even if the disk is full. Otherwise a load balancer would send the node no reads either. Replicas with free
// space coordinate the writes that this node gets. It answers 200 without a majority too, unless the check asks for one: reads with r=1
// still work then. It answers 503 while this node's disk is sick and others are sound. The node still serves what reaches it.
// With --heal-after, readyz also answers 503 until this node's join has ended, because an autoscaler stops the next machine after a 200.
//
// Health checks have no credentials, or forgotten ones, so they are answered whatever they give. Where credentials are required, only
// with them the answer has reasons.
func (a *api) readyz(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	needsQuorum, p := probeFlag(r, "quorum", false)
	if p != nil {
		return p
	}
	healing := a.deps.SelfHealing
	needsData, p := probeFlag(r, "filled", healing != nil && healing.Enabled())
	if p != nil {
		return p
	}
	_, refusal := a.identify(r)
	err, reach := a.deps.Cluster.Ready(), a.reach()
	verdict := a.deps.Health.Verdict()
	if err == nil && verdict.Avoided {
		err = errors.New("not ready: " + verdict.Disk.Text)
	}
	if err == nil && a.deps.Withdrawn != nil {
		err = a.deps.Withdrawn()
	}
	if err == nil && needsData && healing != nil {
		err = healing.Filled()
	}
	lacksQuorum := needsQuorum && reach.minority()
	switch known := refusal == nil || !a.required.Load(); {
	case (err != nil || lacksQuorum) && !known:
		return notReadyForStrangers()
	case err != nil:
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", err.Error())
	case lacksQuorum:
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", reach.String())
	case !known:
		return writeText(w, "ok\n")
	}
	text := "ok\n"
	if reach.minority() {
		text += "degraded: " + reach.String() + "\n"
	}
	for _, line := range a.deps.Cluster.Degraded() {
		text += "degraded: " + line + "\n"
	}
	for _, f := range verdict.Findings() {
		text += "degraded: " + f.Text + "\n"
	}
	if warning := a.exposed(); warning != "" && r.URL.Query().Has("verbose") {
		text += "warning: " + warning + "\n"
	}
	return writeText(w, text)
}

// probeFlag reads a boolean parameter of a health check. Health checks may have any other parameters.
func probeFlag(r *http.Request, name string, def bool) (bool, *web.Problem) {
	switch values := r.URL.Query()[name]; len(values) {
	case 0:
		return def, nil
	case 1:
		return web.Query{{Name: name, Value: values[0]}}.Boolean(name, def)
	}
	return false, web.BadParameter(name, "parameter "+name+" is given twice")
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
