package pod

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

func TestReadSet(t *testing.T) {
	for _, c := range []struct {
		status            int
		body, lacks, want string
	}{
		{200, `{"spec":{"replicas":3},"status":{"replicas":5}}`, "", "{0 3} <nil>"},
		{200, `{"spec":{"replicas":0}}`, "", "{0 0} <nil>"},
		{200, `{"spec":{"replicas":3,"ordinals":{"start":5}}}`, "", "{5 3} <nil>"},
		{200, `{}`, "", "lacks spec.replicas"},
		{200, `{"spec":{"replicas":1`, "", "unexpected EOF"},
		{401, ``, "", errRevoked.Error()},
		{403, ``, "", errNoSet.Error()},
		{404, ``, "", errNoSet.Error()},
		{429, `{"spec":{"replicas":3}}`, "", "answers 429"},
		{200, `{"spec":{"replicas":3}}`, "token", "no service account"},
	} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/apis/apps/v1/namespaces/shop/statefulsets/db" || r.Header.Get("Authorization") != "Bearer sesame" {
				t.Errorf("asked for %s with %v", r.URL, r.Header)
			}
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		}))
		account := fstest.MapFS{
			"token": {Data: []byte("sesame\n")}, "namespace": {Data: []byte("shop")},
			"ca.crt": {Data: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})},
		}
		delete(account, c.lacks)
		if got := fmt.Sprint(API{server.Listener.Addr().String(), account}.ReadSet(t.Context(), "db")); !strings.Contains(got, c.want) {
			t.Errorf("%d %s: %s, want %s", c.status, c.body, got, c.want)
		}
		server.Close()
	}
}
