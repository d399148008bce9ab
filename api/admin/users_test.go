package admin_test

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/ring"
)

// manage does a request as the operator.
func (w *world) manage(status int, method, target, body string) *httptest.ResponseRecorder {
	w.t.Helper()
	return w.want(status, method, target, body, "Authorization", "Bearer "+access.OperatorCredential(apitest.Secret, w.clock))
}

// madeToken reads the answer to a POST.
func madeToken(t *testing.T, answer *httptest.ResponseRecorder) (token, id string) {
	t.Helper()
	var doc struct{ Token, ID string }
	if err := json.Unmarshal(answer.Body.Bytes(), &doc); err != nil || !strings.HasPrefix(doc.Token, access.Prefix) {
		t.Fatalf("%s: %v", answer.Body, err)
	}
	return doc.Token, doc.ID
}

func TestUsers(t *testing.T) {
	w := newWorld(t, api.Options{})
	const all = `{"nodes":["n1","n2","n3"]}` + "\n"
	if got := w.manage(200, "PUT", "/access/users/shop?create=true", `{"write":["orders","cart-*"],"read":["catalogue"]}`); got.Body.String() != all {
		t.Errorf("PUT: %s", got.Body)
	}
	made := w.manage(201, "POST", "/access/users/shop/tokens?expires=24h", "")
	token, id := madeToken(t, made)
	if made.Header().Get("Cache-Control") != "no-store" {
		t.Error("a proxy may keep the token")
	}
	if c, err := w.Access.Identify(token); err != nil || c.Token != id || !c.May(access.Write, "cart-7") || c.May(access.Write, "catalogue") {
		t.Errorf("%+v, %v", c, err)
	}
	list := w.manage(200, "GET", "/access/users", "").Body.String()
	for _, part := range []string{
		`{"users":[{"name":"shop","read":["catalogue"],"write":["cart-*","orders"],"admin":[],"tokens":[{"id":"` + id + `","created":"`, `"expires":"20`, `"revoked":false}]}]}`,
	} {
		if !strings.Contains(list, part) {
			t.Errorf("%s lacks %s", list, part)
		}
	}
	if strings.Contains(list, token) {
		t.Error("the list shows the token")
	}
	w.manage(200, "DELETE", "/access/users/shop/tokens/"+id, "")
	if list := w.manage(200, "GET", "/access/users", "").Body.String(); !strings.Contains(list, `"revoked":true`) {
		t.Errorf("revoked: %s", list)
	}
	forever, _ := madeToken(t, w.manage(201, "POST", "/access/users/shop/tokens", ""))
	if list := w.manage(200, "GET", "/access/users", "").Body.String(); !strings.Contains(list, `"expires":null`) {
		t.Errorf("a token without an end: %s", list)
	}
	w.manage(200, "DELETE", "/access/users/shop/tokens", "")
	if _, err := w.Access.Identify(forever); err == nil {
		t.Error("a revoked token counts")
	}
	w.manage(200, "DELETE", "/access/users/shop", "")
	if list := w.manage(200, "GET", "/access/users", "").Body.String(); list != `{"users":[]}`+"\n" {
		t.Errorf("deleted: %s", list)
	}
}

// The answer to each change says where it holds.
func TestChangesOfUsersNameWhoMissesThem(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Peers.Deaf = map[ring.NodeID]bool{apitest.Other: true}
	for _, x := range []struct{ method, path, body string }{
		{"PUT", "/access/users/shop", `{}`}, {"POST", "/access/users/shop/tokens", ""}, {"DELETE", "/access/users/shop/tokens", ""}, {"DELETE", "/access/users/shop", ""},
	} {
		answer := w.manage(202, x.method, x.path, x.body)
		var held admin.HoldersJSON
		if err := json.Unmarshal(answer.Body.Bytes(), &held); err != nil || !slices.Equal(held.Nodes, []string{"n1", "n3"}) || !slices.Equal(held.Missing, []string{"n2"}) ||
			answer.Header().Get(web.HeaderMissing) != "n2" {
			t.Errorf("%s %s: %s, %v", x.method, x.path, answer.Body, err)
		}
	}
}

func TestUsersRefuse(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.manage(200, "PUT", "/access/users/shop", `{"read":["orders"]}`)
	for _, x := range []struct {
		status                 int
		method, path, body, of string // of: the parameter at fault
	}{
		{409, "PUT", "/access/users/shop?create=true", `{}`, ""},
		{400, "PUT", "/access/users/shop", `{"write":"orders"}`, "write"},
		{400, "PUT", "/access/users/shop", `{"owner":["orders"]}`, "owner"},
		{400, "PUT", "/access/users/shop", `{"read":["a"],"write":["a"]}`, ""},
		{400, "PUT", "/access/users/shop", `{"read":["a*b"]}`, ""},
		{400, "PUT", "/access/users/shop", `[]`, ""},
		{400, "PUT", "/access/users/shop?create=perhaps", `{}`, "create"},
		{400, "PUT", "/access/users/a%20b", `{}`, ""},
		{400, "POST", "/access/users/shop/tokens?expires=soon", "", "expires"},
		{400, "POST", "/access/users/shop/tokens?expires=-1h", "", "expires"},
		{404, "POST", "/access/users/nobody/tokens", "", ""},
		{404, "DELETE", "/access/users/nobody", "", ""},
		{404, "DELETE", "/access/users/nobody/tokens", "", ""},
		{404, "DELETE", "/access/users/shop/tokens/0123456789ab", "", ""},
	} {
		if p := apitest.ProblemOf(t, w.manage(x.status, x.method, x.path, x.body)); p.Parameter != x.of || p.Outcome != "none" {
			t.Errorf("%s %s %s: %+v", x.method, x.path, x.body, p)
		}
	}
	if u := w.Access.Users(); len(u) != 1 || len(u[0].Grants) != 1 || len(u[0].Tokens) != 0 {
		t.Errorf("refused, and yet changed: %+v", u)
	}
	w.Store.Err = apitest.ErrBroken
	w.manage(500, "POST", "/access/users/shop/tokens", "")
}
