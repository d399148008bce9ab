package client

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A URL may have a token as its password. Errors end up in logs.
func TestErrorsDoNotShowThePasswordOfAURL(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "dnl_SECRET" {
			t.Errorf("the node got the password %q", password)
		}
		http.Error(w, "no", http.StatusForbidden)
	}))
	url := strings.Replace(srv.URL, "http://", "http://ada:dnl_SECRET@", 1)
	ask := func(url string) error {
		c, err := New([]string{url}, Options{Tries: 1})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Bucket("b").Get(context.Background(), "k", Read{})
		return err
	}
	refused := ask(url)
	srv.Close()
	for what, err := range map[string]error{
		"refused": refused, "no node": ask(url), "a query": ask(url + "?a=b"), "another scheme": ask("ftp://ada:dnl_SECRET@h"), "no URL": ask("http://ada:dnl_SECRET@h:x"),
	} {
		if err == nil || strings.Contains(err.Error(), "dnl_") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestATokenAndAURLOutOfAFile(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer dnl_SECRET" {
			t.Errorf("the node got %q", got)
		}
	}))
	defer srv.Close()
	c, err := New([]string{" " + srv.URL + "\r\n"}, Options{Token: "dnl_SECRET\r\n"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Ready(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := New([]string{srv.URL}, Options{Token: "dnl_SECRET\ndnl_OTHER"}); err == nil || strings.Contains(err.Error(), "dnl_") {
		t.Errorf("two lines: %v", err)
	}
}
