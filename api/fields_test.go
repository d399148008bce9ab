package api

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
)

// What each request field of RFC 9110 does here. The key k holds "value", which was written at 03:04:05.5. A field that
// changes what a request means is obeyed or refused. The others say something about the client, or wish for what there is
// only one of.
func TestRequestFields(t *testing.T) {
	const get, put, del = "GET", "PUT", "DELETE"
	const whole, both = "value", "value, new" // a PUT without a context stands beside the value
	for _, c := range []struct {
		field  string
		method string
		status int
		after  string // the key's value; of a GET, what is answered
	}{
		// 7 and 6.6: the message
		{"Connection: keep-alive", get, 200, whole},
		{"Connection: Upgrade\r\nUpgrade: h2c", get, 200, whole}, // HTTP/1.1 goes on
		{"Via: 1.1 proxy", put, 204, both},
		{"Max-Forwards: 0", get, 200, whole}, // of TRACE and OPTIONS
		{"Date: Mon, 01 Jan 2024 00:00:00 GMT", put, 204, both},
		{"Trailer: If-Match", get, 200, whole},
		{"Transfer-Encoding: chunked", put, 204, both},
		{"Transfer-Encoding: gzip, chunked", put, 501, whole},
		// 8: what is sent
		{"Content-Type: text/x", put, 204, "value, new as text/x"},
		{"Content-Encoding: gzip", put, 204, "value, new in gzip"},
		{"Content-Encoding: utf-8", put, 415, whole},
		{"Content-Language: de", put, 204, both}, // not kept
		{"Content-Location: /elsewhere", put, 204, both},
		// 10.1 and 11: the client
		{"Expect: 100-continue", put, 204, both},
		{"Expect: the-best", put, 417, whole},
		{"From: a@example.org", get, 200, whole},
		{"Referer: http://example.org/", get, 200, whole},
		{"TE: trailers", get, 200, whole},
		{"User-Agent: x", get, 200, whole},
		{"Authorization: Bearer x", get, 200, whole}, // everybody may do everything
		{"Proxy-Authorization: Basic x", get, 200, whole},
		// 12.5: which form; there is one but of siblings
		{"Accept: image/png", get, 200, whole},
		{"Accept-Charset: latin1", get, 200, whole},
		{"Accept-Language: de", get, 200, whole},
		{"Accept-Encoding: gzip", get, 200, whole},
		{"Accept-Encoding:", get, 200, whole},
		{"Accept-Encoding: gzip, *;q=0", get, 406, ""},
		// 13.1: conditions
		{`If-Match: "x"`, get, 412, ""},
		{`If-Match: "x"`, put, 412, whole},
		{`If-Match: *`, put, 204, both},
		{`If-None-Match: *`, get, 304, ""},
		{`If-None-Match: *`, put, 412, whole},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:04 GMT", get, 412, ""},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:04 GMT", put, 412, whole},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:04 GMT", del, 412, whole},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:05 GMT", get, 200, whole},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:05 GMT", put, 204, both},
		{"If-Unmodified-Since: Wed, 02 Jan 2030 03:04:05 GMT", del, 204, ""},
		{"If-Unmodified-Since: yesterday", del, 400, whole},
		{"If-Unmodified-Since: yesterday\r\nIf-Match: *", del, 204, ""}, // not looked at beside If-Match
		{"If-Modified-Since: Wed, 02 Jan 2030 03:04:06 GMT", get, 304, ""},
		{"If-Modified-Since: Wed, 02 Jan 2030 03:04:05 GMT", get, 200, whole}, // it may be the second value of that second
		{"If-Modified-Since: Wed, 02 Jan 2030 03:04:06 GMT\r\nIf-None-Match: \"x\"", get, 200, whole},
		{"If-Modified-Since: yesterday", get, 200, whole},
		{"If-Modified-Since: Wed, 02 Jan 2030 03:04:06 GMT", del, 400, whole},
		// 14: parts
		{"Range: bytes=1-2", get, 206, "al"},
		{"Range: bytes=9-", get, 416, ""},
		{"Range: lines=1-2", get, 200, whole},
		{"Range: bytes=1-2\r\nIf-Range: \"x\"", get, 200, whole},
		{"Range: bytes=1-2\r\nIf-Range: Wed, 02 Jan 2030 03:04:05 GMT", get, 200, whole},
		{"Range: bytes=0-2", put, 400, whole},
		{"Range: bytes=0-2", del, 400, whole},
		{"Content-Range: bytes 0-2/9", put, 400, whole},
	} {
		t.Run(c.method+" "+strings.ReplaceAll(c.field, "\r\n", ", "), func(t *testing.T) {
			w := newWorld(t, Options{})
			w.clock = w.clock.Add(500 * time.Millisecond)
			w.put("/kv/b/k", whole)
			status, body := w.ask(t, c.method, c.field)
			if c.method != get {
				body = w.content("k")
			} else if status >= 300 {
				body = ""
			}
			if status != c.status || body != c.after {
				t.Errorf("%d %q, want %d %q", status, body, c.status, c.after)
			}
		})
	}
}

// ask sends a request with one more field to a real server. A PUT is of "new".
func (w *world) ask(t *testing.T, method, field string) (status int, body string) {
	t.Helper()
	conn := apitest.Dial(t, w.serve(t, server.Options{}))
	request := method + " /kv/b/k HTTP/1.1\r\nHost: x\r\n" + field + "\r\n"
	switch {
	case method != "PUT":
		request += "\r\n"
	case strings.Contains(field, "chunked"):
		request += "\r\n3\r\nnew\r\n0\r\n\r\n"
	default:
		request += "Content-Length: 3\r\n\r\nnew"
	}
	apitest.Send(t, conn, request)
	in := bufio.NewReader(conn)
	res := apitest.Receive(t, in)
	if res.StatusCode == 100 {
		res = apitest.Receive(t, in)
	}
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(b)
}

// content tells the values of a key, and the types that are not the usual one.
func (w *world) content(key string) string {
	var out []string
	for _, s := range w.kv.records[[2]string{"b", key}].Answer(w.clock.UnixMilli(), false).Live {
		text := string(s.Value)
		contentType, coding := mediaOf(&s)
		if contentType != plainText {
			text += " as " + contentType
		}
		if coding != "" {
			text += " in " + coding
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}
