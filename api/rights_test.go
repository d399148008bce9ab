package api

import (
	"context"
	"encoding/json"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// The credentials of the table below.
const (
	nobodys     = "-xev"     // none, wrong, expired, revoked
	users       = "sorwaRWA" // without any grant; admin of another bucket; read, write, admin of bucket b; read, write, admin of all
	operator    = "O"
	everybodys  = nobodys + users + operator
	everyUser   = users + operator
	readers     = "rwaRWA" + operator
	writers     = "waWA" + operator
	admins      = "aA" + operator
	readersOf   = "RWA" + operator // of all buckets
	adminsOfAll = "A" + operator
)

// admitted says for each route which credentials are enough where credentials are required. Whoever adds a route decides it here.
var admitted = map[string]string{
	"GET /kv/{bucket}/{key}":    readers,
	"PUT /kv/{bucket}/{key}":    writers,
	"DELETE /kv/{bucket}/{key}": writers,
	"POST /kv/{bucket}/{key}":   writers,
	"PATCH /kv/{bucket}/{key}":  writers,
	"GET /kv/{bucket}":          readers,
	"POST /kv/{bucket}":         writers,
	"POST /batch":               everyUser, // each line is judged: TestEachLineOfABatchIsJudged
	"GET /buckets":              everyUser, // shows what the caller may read: TestBucketsOfOthersAreNotListed
	"GET /changes/{bucket}":     readers,
	"GET /buckets/{bucket}":     readers,
	"PUT /buckets/{bucket}":     admins,
	"DELETE /kv/{bucket}":       writers,
	"DELETE /buckets/{bucket}":  admins,

	"GET /cluster/members":                everyUser,
	"GET /cluster/events":                 readersOf,
	"GET /cluster/history":                readersOf,
	"GET /console/{file}":                 everybodys,
	"GET /openapi.json":                   everybodys,
	"GET /cluster/may-stop/{node}":        readersOf,
	"GET /cluster/overview":               readersOf,
	"GET /cluster/ring":                   readersOf,
	"GET /cluster/ring/{bucket}/{key}":    readers,
	"GET /cluster/explain/{bucket}/{key}": readers,
	"GET /cluster/handoff":                readersOf,
	"GET /cluster/digest":                 readersOf,
	"GET /cluster/repair":                 readersOf,
	"GET /cluster/staleness":              readersOf,
	"GET /cluster/top":                    adminsOfAll,
	"POST /cluster/backup":                adminsOfAll,
	"POST /cluster/repair":                adminsOfAll,
	"GET /cluster/healing":                readersOf,
	"POST /cluster/healing/pause":         adminsOfAll,
	"POST /cluster/healing/resume":        adminsOfAll,
	"GET /cluster/plan":                   readersOf,
	"GET /cluster/transfers":              readersOf,
	"POST /cluster/leave":                 adminsOfAll,
	"POST /cluster/leave/{node}":          adminsOfAll,
	"POST /cluster/remove/{node}":         adminsOfAll,
	"POST /cluster/replace/{node}":        adminsOfAll,
	"POST /cluster/update/{node}":         adminsOfAll,
	"POST /cluster/cancel":                adminsOfAll,
	"POST /cluster/add-region/{region}":   adminsOfAll,
	"POST /cluster/drop-region/{region}":  adminsOfAll,

	"GET /access/users":                          adminsOfAll,
	"PUT /access/users/{user}":                   adminsOfAll,
	"DELETE /access/users/{user}":                adminsOfAll,
	"POST /access/users/{user}/tokens":           adminsOfAll,
	"DELETE /access/users/{user}/tokens":         adminsOfAll,
	"DELETE /access/users/{user}/tokens/{token}": adminsOfAll,

	"GET /livez":   everybodys,
	"GET /readyz":  everybodys,
	"GET /version": everyUser,
	"GET /metrics": everyUser, // TestMetricsNameBucketsOnlyToReadersOfAll
}

// credentials makes one of each sort, by its letter.
func (w *world) credentials() map[rune]string {
	w.t.Helper()
	add := func(user string, life time.Duration, grants ...access.Grant) string {
		if _, err := w.Access.SetUser(w.t.Context(), user, grants); err != nil {
			w.t.Fatal(err)
		}
		credential, _, err := w.Access.AddToken(w.t.Context(), user, life)
		if err != nil {
			w.t.Fatal(err)
		}
		return credential
	}
	everything := access.Grant{Pattern: "*", Right: access.Admin}
	all := map[rune]string{'-': "", 'e': add("late", time.Minute, everything), 'v': add("gone", 0, everything)}
	if _, err := w.Access.Revoke(w.t.Context(), "gone", access.TokenID(all['v'])); err != nil {
		w.t.Fatal(err)
	}
	w.clock = w.clock.Add(10 * time.Minute)
	all['x'] = all['e'][:len(all['e'])-1] + "_"
	all['s'] = add("stranger", 0)
	all['o'] = add("other", 0, access.Grant{Pattern: "other", Right: access.Admin})
	for i, right := range []access.Right{access.Read, access.Write, access.Admin} {
		all[rune("rwa"[i])] = add(right.String()+"-b", 0, access.Grant{Pattern: "b", Right: right})
		all[rune("RWA"[i])] = add(right.String()+"-all", 0, access.Grant{Pattern: "*", Right: right})
	}
	all['O'] = access.OperatorCredential(apitest.Secret, w.clock)
	return all
}

// with sends a request with a credential; an empty one is left out.
func (w *world) with(credential, method, target, body string) *httptest.ResponseRecorder {
	w.t.Helper()
	if credential == "" {
		return w.do(method, target, body)
	}
	return w.do(method, target, body, "Authorization", "Bearer "+credential)
}

// bodyFor is one that the route accepts.
func bodyFor(rt route) string {
	switch {
	case rt.method == "GET":
		return ""
	case rt.path == "/batch":
		return `{"op":"get","bucket":"b","key":"k"}`
	case rt.path == "/buckets/{bucket}":
		return `{"ttl":"24h"}`
	}
	return "v"
}

func TestEveryRouteWithEveryCredential(t *testing.T) {
	for _, required := range []bool{true, false} {
		w := newWorld(t, Options{Required: required})
		credentials := w.credentials()
		undecided := maps.Clone(admitted)
		for _, rt := range routes {
			name := rt.method + " " + rt.path
			letters, decided := admitted[name]
			if !decided {
				t.Fatalf("%s: nobody has decided who may do this; add it to admitted, and to docs/security.md", name)
			}
			delete(undecided, name)
			if !required && rt.right.to != toUsers { // who gives no credentials may do everything
				letters += "-"
			}
			for letter, credential := range credentials {
				before := w.changes()
				res := w.with(credential, rt.method, example(rt), bodyFor(rt))
				want := 200
				switch {
				case strings.ContainsRune(letters, letter):
				case strings.ContainsRune(nobodys, letter):
					want = 401
				default:
					want = 403
				}
				if said := res.Header().Get("Cache-Control"); !strings.Contains(said, "no-store") && !strings.Contains(said, "no-cache") {
					t.Errorf("%s with %c: a cache may keep the answer: %q", name, letter, said)
				}
				if want == 200 {
					if res.Code == 401 || res.Code == 403 || res.Code >= 500 {
						t.Errorf("required %v, %s with %c: %d %s", required, name, letter, res.Code, res.Body)
					}
					continue
				}
				p := problemOf(t, res)
				if res.Code != want || p.Type != map[int]string{401: "urn:dunlin:problem:unauthenticated", 403: "urn:dunlin:problem:forbidden"}[want] || p.Retryable {
					t.Errorf("required %v, %s with %c: %d %s, want %d", required, name, letter, res.Code, res.Body, want)
				}
				if reason := map[rune]string{'x': "unknown", 'e': "expired", 'v': "revoked", '-': "needs credentials"}[letter]; !strings.Contains(p.Detail, reason) {
					t.Errorf("%s with %c: %s", name, letter, p.Detail)
				}
				if challenge := res.Header().Get("WWW-Authenticate"); strings.HasPrefix(challenge, `Bearer realm="dunlin"`) != (want == 401) ||
					strings.HasSuffix(challenge, `error="invalid_token"`) != strings.ContainsRune("xev", letter) {
					t.Errorf("%s with %c: WWW-Authenticate %q", name, letter, challenge)
				}
				if w.changes() != before {
					t.Errorf("%s with %c was refused, and done", name, letter)
				}
			}
		}
		for name := range undecided {
			t.Errorf("%s is no route", name)
		}
	}
}

// changes counts what requests have changed or read.
func (w *world) changes() int {
	w.kv.mu.Lock()
	defer w.kv.mu.Unlock()
	return len(w.kv.puts) + len(w.kv.gets) + len(w.kv.lists) + len(w.Membership.Applied)
}

// A route for which nobody decided admits nobody.
func TestARouteWithoutARightAdmitsNobody(t *testing.T) {
	for _, required := range []bool{true, false} {
		w := newWorld(t, Options{Required: required})
		for letter, credential := range w.credentials() {
			r := httptest.NewRequest("GET", "/new", nil)
			r.Header.Set("Authorization", "Bearer "+credential)
			rec := &recorder{ResponseWriter: httptest.NewRecorder()}
			if w.handler.api.permit(&route{method: "GET", path: "/new"}, rec, r) == nil {
				t.Errorf("required %v: a route without a right admits %c", required, letter)
			}
		}
	}
}

// The answer to a client without a right to a bucket is the same whatever the bucket holds.
func TestRefusalsRevealNothing(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	admin := credentials['A']
	ask := func() (answers []string) {
		for _, rt := range routes {
			if !strings.Contains(rt.path, "{bucket}") && rt.right.to != toEachPart {
				continue
			}
			for _, headers := range [][]string{nil, {"If-None-Match", "*"}, {"If-Match", `"x"`}, {"Accept", "application/json"}, {"Range", "bytes=0-0"}} {
				for _, query := range []string{"", "?trace=1", "?returnbody=1"} {
					for _, letter := range []rune{'-', 's', 'o'} {
						headers := slices.Concat(headers, []string{"Authorization", "Bearer " + credentials[letter]})
						res := w.do(rt.method, example(rt)+query, bodyFor(rt), headers...)
						h := res.Header().Clone()
						answers = append(answers, rt.method+" "+rt.path+query+" "+string(letter)+": "+res.Body.String()+string(web.EncodeJSON(h)))
					}
				}
			}
		}
		return answers
	}
	empty := ask()
	for range 2 { // siblings
		if res := w.with(admin, "PUT", "/kv/b/k", "value"); res.Code != 204 {
			t.Fatal(res.Body)
		}
	}
	if res := w.with(admin, "PUT", "/buckets/b", `{"ttl":"24h","conflict":"lww"}`); res.Code != 200 {
		t.Fatal(res.Body)
	}
	for i, answer := range ask() {
		if answer != empty[i] {
			t.Errorf("%s\n  while the bucket was empty: %s", answer, empty[i])
		}
	}
}

func TestEachLineOfABatchIsJudged(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	lines := []string{
		`{"op":"get","bucket":"b","key":"k"}`, `{"op":"put","bucket":"b","key":"k","value":"v"}`, `{"op":"delete","bucket":"b","key":"k"}`,
		`{"op":"get","bucket":"other","key":"k"}`, `{"op":"put","bucket":"other","key":"k","value":"v"}`,
	}
	for _, c := range []struct {
		letter rune
		want   []int
	}{
		{'s', []int{403, 403, 403, 403, 403}},
		{'r', []int{404, 403, 403, 403, 403}},
		{'w', []int{404, 204, 204, 403, 403}},
		{'o', []int{403, 403, 403, 404, 204}},
		{'R', []int{404, 403, 403, 200, 403}},
		{'O', []int{404, 204, 204, 200, 204}},
	} {
		var got []int
		for _, r := range w.batch("/batch", strings.Join(lines, "\n"), "Authorization", "Bearer "+credentials[c.letter]) {
			got = append(got, r.Status)
			if r.Status == 403 && (r.Problem == nil || !strings.HasSuffix(r.Problem.Type, ":forbidden")) {
				t.Errorf("%c: %+v", c.letter, r.Problem)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%c: %v, want %v", c.letter, got, c.want)
		}
	}
}

// A revocation ends a batch that is under way.
func TestARevokedTokenEndsABatch(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credential := w.credentials()['w']
	w.kv.block = func(context.Context) {
		w.kv.block = nil
		if _, err := w.Access.Revoke(t.Context(), "write-b", ""); err != nil {
			t.Error(err)
		}
	}
	line := `{"op":"put","bucket":"b","key":"k","value":"v"}`
	got := w.batch("/batch", line+"\n"+line, "Authorization", "Bearer "+credential)
	if len(got) != 2 || got[0].Status != 204 || got[1].Status != 401 || got[1].Problem.Outcome != "none" {
		t.Errorf("%+v", got)
	}
}

func TestBucketsOfOthersAreNotListed(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	for _, name := range []string{"b", "other", "third"} {
		if res := w.with(credentials['O'], "PUT", "/buckets/"+name, `{"ttl":"24h"}`); res.Code != 200 {
			t.Fatal(res.Body)
		}
	}
	for letter, want := range map[rune]string{'s': "", 'o': "other", 'r': "b", 'a': "b", 'R': "b held other theirs third", 'O': "b held other theirs third"} {
		var doc struct{ Buckets []struct{ Bucket string } }
		if err := json.Unmarshal(w.with(credentials[letter], "GET", "/buckets", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, b := range doc.Buckets {
			names = append(names, b.Bucket)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%c sees %q, want %q", letter, got, want)
		}
	}
}

// Another n of a bucket changes the layout of the whole cluster.
func TestTheAdminOfABucketDoesNotChangeItsReplicas(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	for body, want := range map[string]int{`{"n":2}`: 403, `{"consistency":"strong"}`: 403, `{"n":2,"ttl":"1h"}`: 403, `{"n":3,"ttl":"1h"}`: 200} {
		if res := w.with(credentials['a'], "PUT", "/buckets/b", body); res.Code != want {
			t.Errorf("%s: %d %s", body, res.Code, res.Body)
		}
	}
	if len(w.Membership.Applied) != 0 {
		t.Errorf("%+v", w.Membership.Applied)
	}
	if res := w.with(credentials['A'], "PUT", "/buckets/b", `{"n":2}`); res.Code != 202 {
		t.Errorf("%d %s", res.Code, res.Body)
	}
}

// Health checks go on with whatever credentials they have, and learn nothing without good ones.
func TestReadinessWithoutReasons(t *testing.T) {
	for _, required := range []bool{true, false} {
		w := newWorld(t, Options{Required: required, Exposed: "everybody may do everything"})
		w.Cluster.Refuses = []string{"disk full"}
		for letter, credential := range w.credentials() {
			known := !required || !strings.ContainsRune(nobodys, letter)
			w.Cluster.NotReady = nil
			if res := w.with(credential, "GET", "/readyz?verbose", ""); res.Code != 200 ||
				strings.Contains(res.Body.String(), "disk full") != known || strings.Contains(res.Body.String(), "warning: everybody") != (known && !required) {
				t.Errorf("required %v, ready, %c: %d %s", required, letter, res.Code, res.Body)
			}
			w.Cluster.NotReady = apitest.ErrBroken
			if res := w.with(credential, "GET", "/readyz", ""); res.Code != 503 || strings.Contains(res.Body.String(), apitest.ErrBroken.Error()) != known {
				t.Errorf("required %v, not ready, %c: %d %s", required, letter, res.Code, res.Body)
			}
		}
	}
}

// A node that has just begun may not know a token or a right yet. A client must ask another node, and not give up.
func TestNodesThatAreNotReadyRefuseNobodyForGood(t *testing.T) {
	for _, required := range []bool{true, false} {
		w := newWorld(t, Options{Required: required})
		credentials := w.credentials()
		w.Cluster.NotReady = apitest.ErrBroken
		for letter, want := range map[rune]int{'x': 503, 's': 503, 'w': 503, 'O': 503, '-': 401} {
			if letter == '-' && !required {
				want = 503
			}
			p := problemOf(t, w.with(credentials[letter], "PUT", "/kv/b/k", "v"))
			if p.Status != want || p.Retryable != (want == 503) || p.Outcome != "none" {
				t.Errorf("required %v, %c: %+v, want %d", required, letter, p, want)
			}
			if letter == 'x' && strings.Contains(p.Detail, apitest.ErrBroken.Error()) {
				t.Errorf("a client without a right learns why: %+v", p)
			}
		}
		if got := w.with(credentials['x'], "GET", "/cluster/members", "").Code; got != 503 {
			t.Errorf("required %v, a route of nodes that are not ready: %d", required, got)
		}
	}
}

// Metrics are for all users, so none tells anything of a bucket.
func TestMetricsNameNoBucket(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	for _, rt := range routes {
		w.with(credentials['A'], rt.method, strings.NewReplacer("{bucket}", "hidden", "{key}", "hidden", "{node}", "hidden").Replace(rt.path), bodyFor(rt))
	}
	if text := w.with(credentials['s'], "GET", "/metrics", "").Body.String(); strings.Contains(text, "hidden") || !strings.Contains(text, "dunlin_http_requests_total") {
		t.Error(text)
	}
}

// The names of buckets are secret from a user who may not read them, also as labels of metrics.
func TestMetricsNameBucketsOnlyToReadersOfAll(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	sizes := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "dunlin_bucket_bytes"}, []string{"bucket"})
	sizes.WithLabelValues("payroll").Set(1)
	w.handler.api.deps.Registry.MustRegister(sizes)
	for _, letter := range everyUser {
		res := w.with(credentials[letter], "GET", "/metrics", "")
		if res.Code != 200 || !strings.Contains(res.Body.String(), "dunlin_http_in_flight") {
			t.Fatalf("%c gets %d: %s", letter, res.Code, res.Body)
		}
		if got, want := strings.Contains(res.Body.String(), "payroll"), strings.ContainsRune(readersOf, letter); got != want {
			t.Errorf("%c sees the name of a bucket: %t, want %t", letter, got, want)
		}
	}
}
