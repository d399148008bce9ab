package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// throughProxy returns a client whose requests go to the node of c, unless answers returns true.
func throughProxy(t *testing.T, c *client.Client, answers func(w http.ResponseWriter, r *http.Request, body []byte) bool) *client.Client {
	node := httputil.NewSingleHostReverseProxy(must(url.Parse(c.Endpoints()[0])))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Body = io.NopCloser(bytes.NewReader(body)); !answers(w, r, body) {
			node.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	patient := must(client.New([]string{proxy.URL}, client.Options{Tries: 25}))
	t.Cleanup(patient.Close)
	return patient
}

func TestAWriterRestoresAllThatNeedsNoAdmin(t *testing.T) {
	const secret = "a secret that is long enough for a cluster"
	c := testnode.Start(t, func(c *config.Config) { c.Secret = secret })
	as := func(token string) *client.Client {
		user := must(client.New(c.Endpoints(), client.Options{Token: token}))
		t.Cleanup(user.Close)
		return user
	}
	operator := as(access.OperatorCredential(secret, time.Now()))
	must(operator.CreateUser(t.Context(), client.User{Name: "writer", Write: []string{"*"}}))
	token, _, err := operator.CreateToken(t.Context(), "writer", 0)
	must(0, err)
	p := client.Properties{"type": "set"}
	configure(t, c, "s", p)
	saved := written([]Bucket{{Name: "s", Properties: p}},
		jsonKey("s", "large", set(30_000)), jsonKey("s", "older", "1"), jsonKey("s", "usual", set(2)))
	res, notes, err := restore(t, as(token), saved, RestoreOptions{})
	if err != nil || res.Keys != 1 || res.Failed != 2 || strings.Count(fmt.Sprint(notes), "the right admin to bucket s") != 2 {
		t.Errorf("%+v, %q, %v", res, notes, err)
	}
}

func TestAWrongClockRefusesARestoreOfValuesThatExpire(t *testing.T) {
	c := testnode.Start(t)
	ahead := throughProxy(t, c, func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		w.Header().Set("Date", time.Now().Add(-2*time.Hour).UTC().Format(http.TimeFormat))
		return false
	})
	session := jsonKey("b", "session", "1")
	session.Values[0].Expires = time.Now().Add(-time.Hour)
	saved := written([]Bucket{{Name: "b"}}, jsonKey("b", "lasting", "1"), session)
	_, _, err := restore(t, ahead, saved, RestoreOptions{})
	if wantError(t, err, "ahead of"); len(contents(t, c)) > 0 {
		t.Errorf("the cluster holds %q", contents(t, c))
	}
	mustRestore(t, ahead, saved, RestoreOptions{Prefix: "lasting"})
	session.Bucket, session.Values[0].Expires = "later", time.Now().Add(time.Hour) // alive by both clocks
	mustRestore(t, ahead, written([]Bucket{{Name: "later"}}, session), RestoreOptions{})
}

const unavailable = `{"type":"urn:dunlin:problem:quorum-unavailable","status":503,"retryable":true}`

// withMemberDown answers as a cluster with a member down. No key of the bucket pair has a majority.
func withMemberDown(t *testing.T, c *client.Client) *client.Client {
	return throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte) bool {
		w.Header().Set("Dunlin-Node", "n1")
		switch q := r.URL.Query(); {
		case r.URL.Path == "/cluster/members":
			fmt.Fprint(w, `{"members":[{"name":"n1","alive":true},{"name":"n2","alive":true},{"name":"n3"}]}`)
		case r.URL.Path == "/buckets/pair":
			fmt.Fprint(w, `{"n":2,"conflict":"siblings"}`)
		case r.URL.Path == "/kv/pair":
			w.Header().Set("Content-Type", "application/problem+json")
			http.Error(w, unavailable, http.StatusServiceUnavailable)
		case r.URL.Path == "/batch" && (q.Get("r") == "all" || q.Get("sloppy") == "false" && bytes.Contains(body, []byte(`"pair"`))):
			fmt.Fprint(w, strings.Repeat(`{"status":503,"problem":`+unavailable+"}\n", bytes.Count(body, []byte(`"op"`))))
		default:
			return false
		}
		return true
	})
}

func TestADryRunForeseesTheRefusalsWhileAMemberIsDown(t *testing.T) {
	tier.Heavy(t)
	t.Parallel() // it mostly waits
	c := testnode.Start(t)
	lww := client.Properties{"conflict": "lww", "w": 1}
	put(t, configure(t, c, "used", lww), "held", "2", client.Write{})
	down := withMemberDown(t, c)
	saved := written([]Bucket{{Name: "new", Properties: lww}, {Name: "pair"}, {Name: "used", Properties: lww}},
		jsonKey("new", "k", "1"), jsonKey("pair", "k", "1"), jsonKey("used", "absent", "1"), jsonKey("used", "held", "1"))
	for _, dry := range []bool{true, false} {
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second) // less than the tries of the client take
		res, err := Restore(ctx, down, saved, RestoreOptions{
			Existing: Keep, DryRun: dry, Observer: observe(new([]string)), Failed: func(string, string, error) {},
		})
		if cancel(); err != nil || res.Counts != (Counts{Kept: 1, Failed: 3}) {
			t.Errorf("dry=%t: %+v, %v", dry, res, err)
		}
	}
}

func TestEmptyBucketsWithSmallQuorumsAreRestoredWhileAMemberIsDown(t *testing.T) {
	c := testnode.Start(t)
	saved := written([]Bucket{
		{Name: "last", Properties: client.Properties{"conflict": "lww", "w": 1}},
		{Name: "two", Properties: client.Properties{"n": 2, "r": 1, "w": 1, "ttl": "1h0m0s"}},
	}, jsonKey("last", "k", "1"), jsonKey("two", "k", "1"))
	for _, dry := range []bool{true, false} {
		res, notes, err := restore(t, withMemberDown(t, c), saved, RestoreOptions{DryRun: dry})
		if err != nil || res.Keys != 2 || res.Failed > 0 || shortfalls(res) != "" || Describe(res.Buckets[1].Set) != "ttl=1h0m0s" {
			t.Fatalf("dry=%t: %+v, %v", dry, res, err)
		}
		if len(notes) != 2 || !strings.Contains(notes[0], "bucket set two n=2 r=1 w=1") || !strings.Contains(notes[1], "does not answer") {
			t.Errorf("dry=%t: %q", dry, notes)
		}
	}
}

func TestARestoreSaysThatItsBackupWasRemoved(t *testing.T) {
	shelf := must(S3Shelf(t.Context(), "s3://backups/nightly", fakeS3(t)))
	must(Save(t.Context(), filled(t), must(shelf.Create(t.Context(), "b")), saveOptions()))
	src := must(shelf.Open(t.Context(), "b"))
	opt := RestoreOptions{Existing: Refuse, Observer: observe(new([]string))}
	opt.Progress = func(Totals) { must(0, shelf.Remove(t.Context(), "b")) }
	for _, begun := range []bool{true, false} {
		if res, err := Restore(t.Context(), testnode.Start(t), src, opt); res.Begun != begun || !errors.Is(err, ErrRemoved) {
			t.Errorf("%+v, %v", res, err)
		}
	}
}
