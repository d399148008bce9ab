package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// A request may wait for its turn, and for its body, longer than a revocation takes. What comes after the revocation is not done.
func TestARevokedTokenEndsWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := busyWorld(t)
		credentials := w.credentials()
		answers := make(chan string, 3)
		for _, request := range []string{"GET /kv/b/k", "DELETE /kv/b/k", "PUT /access/users/eve"} {
			go func() {
				method, path, _ := strings.Cut(request, " ")
				res := w.with(credentials['A'], method, path+"?timeout=60s", "")
				answers <- fmt.Sprint(request, ": ", res.Code)
			}()
		}
		synctest.Wait()
		if _, err := w.Access.Revoke(t.Context(), "admin-all", ""); err != nil {
			t.Fatal(err)
		}
		before := w.kv.written()
		release()
		for range cap(answers) {
			if answer := <-answers; !strings.HasSuffix(answer, ": 401") {
				t.Error(answer)
			}
		}
		if w.kv.written() != before {
			t.Error("a revoked token has written")
		}
	})
}

// onRead is a body that does something before its first byte is read.
type onRead struct {
	*strings.Reader
	do func()
}

func (b *onRead) Read(p []byte) (int, error) {
	if b.do != nil {
		b.do()
		b.do = nil
	}
	return b.Reader.Read(p)
}

func TestARevokedTokenEndsRequestsWithSlowBodies(t *testing.T) {
	for _, request := range []string{"PUT /kv/b/k v", "POST /kv/b v", `PUT /buckets/b {"ttl":"24h"}`, `PUT /access/users/eve {"admin":["*"]}`} {
		w := newWorld(t, Options{Required: true})
		credential := w.credentials()['A']
		part := strings.SplitN(request, " ", 3)
		r := httptest.NewRequest(part[0], part[1], &onRead{strings.NewReader(part[2]), func() {
			if _, err := w.Access.Revoke(t.Context(), "admin-all", access.TokenID(credential)); err != nil {
				t.Error(err)
			}
		}})
		r.Header.Set("Authorization", "Bearer "+credential)
		res := httptest.NewRecorder()
		w.handler.ServeHTTP(res, r)
		if res.Code != http.StatusUnauthorized || w.kv.written() != 0 {
			t.Errorf("%s: %d %s", request, res.Code, res.Body)
		}
	}
}
