package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointReport returns a node's report as JSON. Later programs may add fields.
const EndpointReport = "operator.report"

// overviewTimeout is how long the members have to answer, all together.
const overviewTimeout = time.Second

// report is a node's report on itself.
type report struct {
	Ready     *bool             `json:"ready"`            // null: not known
	Reason    string            `json:"reason,omitempty"` // why the node is not ready, or why it is not known whether it is
	Degraded  []string          `json:"degraded,omitempty"`
	Sickness  []health.Sickness `json:"sickness,omitempty"`
	Version   string            `json:"version,omitempty"`
	Access    string            `json:"access,omitempty"`  // open or required; older programs, which are open, leave it out
	Warning   string            `json:"warning,omitempty"` // the node is open, and nobody has decided so
	Transfers *client.Transfers `json:"transfers,omitempty"`
	Lags      []RegionLag       `json:"region_lags,omitempty"`
	Started   time.Time         `json:"started,omitzero"`
	Vitals    *vitals.Sample    `json:"vitals,omitempty"` // of the last ten seconds
	Clock     time.Time         `json:"clock,omitzero"`   // when the node made the report; older programs leave it out
}

type memberReport struct {
	client.Member
	report
	// ClockOffset is by how many seconds the member's clock is at least ahead of this node's, or behind if negative.
	ClockOffset *float64 `json:"clock_offset_seconds,omitempty"`
	*survey.Contents
	RoundTrip float64 `json:"rtt_ms,omitempty"` // from this node
}

type overviewJSON struct {
	Node    string          `json:"node"` // the node that asked the others
	ID      string          `json:"id"`
	Epoch   uint64          `json:"epoch"`
	Members []memberReport  `json:"members"`
	Region  string          `json:"region,omitempty"` // of the node that asked
	Regions []client.Region `json:"regions,omitempty"`
	Clock   time.Time       `json:"clock"` // when this node had all answers
	// ClusterTime is there if the node uses another time than Clock.
	ClusterTime time.Time `json:"cluster_time,omitzero"`

	Replication *survey.Replication `json:"replication,omitempty"` // absent if this node is not ready
	LastBackup  time.Time           `json:"last_backup,omitzero"`  // when it began
	Healing     *client.HealStatus  `json:"healing,omitempty"`
}

func (a *API) serveReport(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return web.EncodeJSON(a.report()), nil
}

// Overview asks all members at once. Requests that arrive while it asks share its answer, so many requests cost no more than one.
func (a *API) Overview(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	doc, _, _ := a.shared.Do("", func() (any, error) { return a.askAll(), nil })
	return web.WriteJSON(w, http.StatusOK, doc)
}

func (a *API) askAll() overviewJSON {
	ctx, cancel := context.WithTimeout(context.Background(), overviewTimeout)
	defer cancel()
	members := a.deps.Cluster.Members()
	epoch, described := a.describe(members)
	doc := overviewJSON{Node: a.deps.Name, ID: a.deps.Self.String(), Epoch: epoch, Members: make([]memberReport, len(members))}
	var asking sync.WaitGroup
	var surveyed survey.Result
	asking.Go(func() { surveyed = a.deps.Survey(ctx) })
	for i, m := range members {
		asking.Go(func() {
			sent := a.machineTime()
			said := a.ask(ctx, m)
			doc.Members[i] = memberReport{Member: described[i], report: said, ClockOffset: clockOffset(said.Clock, sent, a.machineTime())}
		})
	}
	asking.Wait()
	doc.Region, doc.Regions = a.regions(doc.Members)
	doc.Replication, doc.LastBackup = surveyed.Replication, a.deps.Backups.Begun()
	doc.Healing = a.healStatus(surveyed)
	for i, m := range members {
		found := surveyed.Members[m.ID]
		doc.Members[i].Contents, doc.Members[i].RoundTrip = found.Contents, float64(found.RoundTrip.Microseconds())/1000
	}
	doc.Clock = a.machineTime().UTC()
	if a.deps.Health.Verdict().Clock.Sickness == health.ClockContradicted {
		doc.ClusterTime = a.deps.Now().UTC()
	}
	return doc
}

// clockOffset compares a clock that was read between sent and received with this node's. It returns only the part of the
// difference that the round trip cannot explain, or nil if no clock was reported.
func clockOffset(clock, sent, received time.Time) *float64 {
	if clock.IsZero() {
		return nil
	}
	return new((max(clock.Sub(received), 0) + min(clock.Sub(sent), 0)).Round(time.Millisecond).Seconds())
}

func (a *API) ask(ctx context.Context, m Member) report {
	switch {
	case m.ID == a.deps.Self:
		return a.report()
	case !m.Alive:
		return report{Ready: new(false), Reason: "does not answer"}
	}
	body, err := a.deps.Peers.Call(ctx, m.ID, EndpointReport, nil)
	if err == nil {
		var said report
		if err = json.Unmarshal(body, &said); err == nil {
			return said
		}
	}
	if ctx.Err() != nil {
		return report{Reason: fmt.Sprintf("no answer within %s", overviewTimeout)}
	}
	// An older program does not know the endpoint, and a node that was refused cannot be called. Both answer clients.
	if said, answered := a.askAsClient(ctx, m); answered {
		return said
	}
	return report{Reason: "cannot be asked: " + err.Error()}
}

// askAsClient asks a node's /readyz, which says only whether the node is ready.
func (a *API) askAsClient(ctx context.Context, m Member) (said report, answered bool) {
	c, err := client.New([]string{m.HTTP}, client.Options{HTTPClient: a.asClient, Tries: 1})
	if err != nil {
		return said, false
	}
	err = c.Ready(ctx)
	refused := (*client.Problem)(nil)
	switch {
	case err == nil:
		return report{Ready: new(true)}, true
	case errors.As(err, &refused) && refused.Status == http.StatusServiceUnavailable && refused.Node == m.Name:
		return report{Ready: new(false), Reason: withoutNotReady(refused.Detail)}, true
	}
	return said, false
}

// report returns this node's report.
func (a *API) report() report {
	required, warning := a.deps.Credentials()
	said := report{Ready: new(true), Degraded: a.deps.Cluster.Degraded(), Version: a.deps.Version, Access: "open", Warning: warning, Clock: a.machineTime().UTC()}
	said.Started, said.Vitals = a.deps.Vitals.Started(), a.deps.Vitals.Latest()
	if required {
		said.Access = "required"
	}
	if err := a.deps.Cluster.Ready(); err != nil {
		said.Ready, said.Reason = new(false), withoutNotReady(err.Error())
	}
	said.addVerdict(a.deps.Health.Verdict())
	if a.deps.Cluster.Ring() != nil {
		said.Transfers = new(a.transfersNow())
		said.Lags = a.deps.Healing.RegionLags()
	}
	return said
}

func withoutNotReady(reason string) string { return strings.TrimPrefix(reason, "not ready: ") }
