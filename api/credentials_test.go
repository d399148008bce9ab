package api

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// Only a token of a cluster counts, wherever it stands in the header. Others belong to a proxy, which an open node must not notice.
func TestAuthorizationHeaders(t *testing.T) {
	required, open := newWorld(t, Options{Required: true}), newWorld(t, Options{})
	good, other := required.credentials()['r'], open.credentials()['r']
	for _, c := range []struct {
		values         string // separated by |; TOKEN is one of the cluster asked
		required, open int
	}{
		{"Bearer TOKEN", 404, 404},
		{"bearer   TOKEN ", 404, 404},
		{basic("", "TOKEN"), 404, 404},
		{basic("anybody", "TOKEN"), 404, 404},
		{"Bearer dnl_wrong", 401, 401},
		{basic("ada", "dnl_wrong"), 401, 401},
		{"TOKEN", 401, 404},
		{"Digest TOKEN", 401, 404},
		{"Bearer eyJhbGciOi.of.a-proxy", 401, 404},
		{basic("proxy", "secret"), 401, 404},
		{"Basic %%%", 401, 404},
		{"Bearer", 401, 404},
		{"", 401, 404},
		{"Bearer TOKEN|Bearer TOKEN", 401, 404},
	} {
		for w, token := range map[*world]string{required: good, open: other} {
			r := httptest.NewRequest("GET", "/kv/b/k", nil)
			for value := range strings.SplitSeq(c.values, "|") {
				if text, ok := strings.CutPrefix(value, "Basic "); ok {
					decoded, _ := base64.StdEncoding.DecodeString(text)
					user, password, _ := strings.Cut(string(decoded), ":")
					if password == "TOKEN" {
						value = basic(user, token)
					}
				}
				r.Header.Add("Authorization", strings.ReplaceAll(value, "TOKEN", token))
			}
			res := httptest.NewRecorder()
			w.handler.ServeHTTP(res, r)
			want := c.required
			if w == open {
				want = c.open
			}
			if res.Code != want {
				t.Errorf("required %v, %q: %d %s, want %d", w == required, c.values, res.Code, res.Body, want)
			}
		}
	}
}

// A client's certificate stands for the user that it names. A token in the same request is more exact.
func TestCertificatesNameUsers(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	ask := func(name, credential string) int {
		r := httptest.NewRequest("PUT", "/kv/b/k", strings.NewReader("v"))
		r.TLS = &tls.ConnectionState{}
		if name != "" {
			r.TLS.VerifiedChains = [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: name}}}}
		}
		if credential != "" {
			r.Header.Set("Authorization", "Bearer "+credential)
		}
		res := httptest.NewRecorder()
		w.handler.ServeHTTP(res, r)
		return res.Code
	}
	for _, c := range []struct {
		name, credential string
		want             int
	}{
		{"write-b", "", 204}, {"read-b", "", 403}, {"nobody", "", 401}, {"", "", 401},
		{"write-b", credentials['r'], 403}, {"read-b", credentials['w'], 204}, {"write-b", credentials['v'], 401},
	} {
		if got := ask(c.name, c.credential); got != c.want {
			t.Errorf("certificate of %q, token %q: %d, want %d", c.name, c.credential, got, c.want)
		}
	}
}

// Whoever can use an open node must not make a user that stays when the node is closed. No route has this right by chance.
func TestOpenNodesDoNotMakeUsersForAnybody(t *testing.T) {
	w := newWorld(t, Options{})
	rt := &route{method: "PUT", path: "/access/users/{name}", right: right{toUsers, access.Admin}}
	for letter, credential := range w.credentials() {
		r := httptest.NewRequest("PUT", "/access/users/eve", nil)
		if credential != "" {
			r.Header.Set("Authorization", "Bearer "+credential)
		}
		p := w.handler.api.permit(rt, &recorder{}, r)
		if (p == nil) != strings.ContainsRune(adminsOfAll, letter) {
			t.Errorf("%c: %+v", letter, p)
		}
	}
}

// A node that joins a closed cluster begins to require credentials while it answers.
func TestANodeCanBeClosedWhileItAnswers(t *testing.T) {
	w := newWorld(t, Options{Exposed: "everybody may do everything"})
	w.want(404, "GET", "/kv/b/k", "")
	w.handler.RequireCredentials()
	w.want(401, "GET", "/kv/b/k", "")
	operator := access.OperatorCredential(apitest.Secret, w.clock)
	if text := w.with(operator, "GET", "/readyz?verbose", "").Body.String(); text != "ok\n" {
		t.Error(text)
	}
	if text := w.with(operator, "GET", "/cluster/overview", "").Body.String(); !strings.Contains(text, `"access":"required"`) || strings.Contains(text, "everybody") {
		t.Error(text)
	}
	if got := w.want(200, "GET", "/livez", "").Header().Get(headerServer); got != "dunlin" {
		t.Errorf("the version is shown: %s", got)
	}
}

// Without credentials, a node that requires them does not tell its version either.
func TestTheServerHeaderOfAClosedNodeHasNoVersion(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	if got := w.want(200, "GET", "/livez", "").Header().Get(headerServer); got != "dunlin" {
		t.Error(got)
	}
}

// Whatever the header is, it admits nobody who does not know a credential.
func FuzzAuthorization(f *testing.F) {
	w := newWorld(f, Options{Required: true})
	good := w.credentials()
	for _, seed := range []string{"", "Bearer dnl_", "Basic ZG5sXw==", "Bearer dnl_operator_1_", "Bearer dnl_operator_1893553445_00", basic("", "dnl_x"), basic(":", ":")} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for _, credential := range good {
			if credential != "" && strings.Contains(credentialOf(http.Header{"Authorization": {value}}), credential) {
				t.Skip("it is one")
			}
		}
		r := httptest.NewRequest("GET", "/kv/b/k", nil)
		r.Header["Authorization"] = []string{value}
		if p := w.handler.api.permit(&routes[0], &recorder{}, r); p == nil || p.Status != http.StatusUnauthorized {
			t.Errorf("%q: %+v", value, p)
		}
	})
}
