package loadgen

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dunlindb/dunlin/client"
)

func TestClientWritesEqualThoseOfTheGoClient(t *testing.T) {
	requests := make(chan *http.Request, 4)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.Clone(t.Context())
		w.Header().Set("Dunlin-Node", "n1")
		w.Header().Set(contextHeader, "seen")
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	c, err := client.New([]string{server.URL}, client.Options{Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	urls := []*url.URL{{Scheme: "http", Host: server.Listener.Addr().String()}}
	target := HTTPTarget{URLs: urls, Bucket: "b", Timeout: time.Minute, Replace: true, IdempotencyKey: client.NewIdempotencyKey}
	conn, err := target.Dialer()(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	used := map[uuid.UUID]bool{}
	next := func() []any {
		r := <-requests
		id, err := uuid.Parse(r.Header.Get("Idempotency-Key"))
		if err != nil || id.Version() != 7 || used[id] {
			t.Errorf("%s has no new, dated Idempotency-Key: %v", r.Method, r.Header)
		}
		used[id] = true
		for _, name := range []string{"Idempotency-Key", "User-Agent", "Accept-Encoding"} {
			r.Header.Del(name)
		}
		return []any{r.Method, r.RequestURI, r.Header}
	}
	for _, op := range []Op{{Kind: Put, Key: []byte("k"), Value: []byte("v")}, {Kind: Delete, Key: []byte("k")}} {
		if op.Kind == Put {
			_, err = c.Bucket("b").Put(t.Context(), "k", op.Value, client.Write{Replace: true})
		} else {
			_, err = c.Bucket("b").Delete(t.Context(), "k", client.Write{})
		}
		if a := conn.Do(&op); err != nil || a.Class != OK {
			t.Fatal(err, a)
		}
		if want, got := next(), next(); !reflect.DeepEqual(got, want) {
			t.Errorf("the load sends %v, and the client sends %v", got, want)
		}
	}
}
