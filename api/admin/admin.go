package admin

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/catalog/lastbackup"
	"github.com/dunlindb/dunlin/internal/catalog/lastdrop"
	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/observe/top"
	"github.com/dunlindb/dunlin/internal/observe/usage"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// Buckets keeps bucket properties; buckets.Registry satisfies it.
type Buckets interface {
	// Get returns a bucket's properties; it is called for every request.
	Get(bucket string) buckets.Properties
	// Check returns the error with which Set would refuse an invalid patch, and changes nothing.
	Check(bucket string, patch buckets.Patch) error
	// Set changes the properties and returns the members that have not confirmed. Members that are down count only for a type.
	Set(ctx context.Context, bucket string, patch buckets.Patch) (missing []ring.NodeID, err error)
	// SetLive is Set, but members that are down never count.
	SetLive(ctx context.Context, bucket string, patch buckets.Patch) (missing []ring.NodeID, err error)
	// Names returns the buckets that have properties, sorted.
	Names() []string
	// Held returns the buckets in which live members have, or had, keys, and the nodes that reported theirs. It does not ask
	// the members for which skip is true; skip may be nil.
	Held(ctx context.Context, skip func(ring.NodeID) bool) (names []string, heard []ring.NodeID)
}

// Cluster knows the members of the cluster, and which of them answer.
type Cluster interface {
	// Ready returns nil when this node may serve, otherwise the reason why not.
	Ready() error
	// Degraded lists what this node refuses although it is ready, one line each.
	Degraded() []string
	// Ring returns the ownership map that reads use. Before the node is ready, it may be nil.
	Ring() *ring.Ring
	// Epochs returns all live epochs: Ring's and, while the layout changes, newer and older ones. Before the node is ready, it
	// may be nil.
	Epochs() *ring.Epochs
	// Members returns the members and every other node that is known, in the order to show them.
	Members() []Member
	Alive(id ring.NodeID) bool
	// Name returns a node's name, or "" when it is not known.
	Name(id ring.NodeID) string
}

// Member is one node as others see it.
type Member struct {
	ID                ring.NodeID
	Name              string
	HTTP, RPC, Gossip string // addresses, host:port; "" where unknown
	Region            string // "" is the default region
	Zone              string
	Weight            int
	State             string
	Alive             bool
	Since             time.Time // when Alive last changed; zero: not known
	Epoch             uint64    // newest that it published
}

// Peers calls other nodes.
type Peers interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// Deps are what the handlers need. All fields are required.
type Deps struct {
	Self    ring.NodeID
	Name    string // of this node
	Version string // of the program

	Buckets    Buckets
	Access     *access.Registry
	Backups    *lastbackup.Registry
	Drops      *lastdrop.Registry // nil: drops are not recorded
	Cluster    Cluster
	Events     *events.List
	Healing    Healing
	Health     *health.Monitor // nil: disk and clock are taken for sound
	Membership Membership
	Peers      Peers
	Top        *top.Recorder // nil: the node reports no load
	Vitals     *vitals.Recorder
	Survey     func(context.Context) survey.Result
	Measured   func() staleness.Report // what this node has measured of its reads and writes

	// SelfHealing may be nil. Its routes then answer 503.
	SelfHealing SelfHealing
	// SurveyWithLinks is the survey for MayStop.
	SurveyWithLinks func() survey.Result
	// Epochs is Cluster.Epochs, but keeps returning the last ones after the node has left.
	Epochs func() *ring.Epochs
	// NameOf returns a node's name, or else its id.
	NameOf func(ring.NodeID) string
	// Judge refuses a request whose sender lacks a right to a bucket at this moment.
	Judge func(r *http.Request, least access.Right, bucket string) *web.Problem
	// Credentials reports whether the node requires credentials. The warning is set if it does not, and no operator chose that.
	Credentials func() (required bool, warning string)
	// Usage returns what each of the distinct buckets holds. If Usage is nil, answers show no usage.
	Usage func(ctx context.Context, buckets []string) []usage.Figure

	R, W           string // the node's defaults
	DefaultTimeout time.Duration
	Timeouts       web.Timeouts
	Log            *slog.Logger
	Now            func() time.Time // the node's wall clock
}

// API has the handlers. It is safe for concurrent use.
type API struct {
	deps     Deps
	shared   singleflight.Group       // questions to all members
	forecast atomic.Pointer[forecast] // the latest; nil: none yet
	asClient *http.Client             // asks other nodes as their clients do, never through a proxy
}

// Handler answers one request. A problem that it returns becomes the answer.
type Handler func(a *API, w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem

// New returns the handlers. It starts nothing.
func New(d Deps) *API {
	return &API{deps: d, asClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
}

// Endpoints returns the handlers of other nodes' calls, by endpoint.
func (a *API) Endpoints() map[string]peer.Handler {
	return map[string]peer.Handler{
		EndpointReport: a.serveReport, EndpointRepair: a.serveRepair, EndpointStaleness: a.serveStaleness,
		EndpointHistory: a.serveHistory, EndpointEvents: a.serveEvents, EndpointTop: a.serveTop,
	}
}

func (a *API) namesOf(ids []ring.NodeID) []string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = a.deps.NameOf(id)
	}
	return out
}
