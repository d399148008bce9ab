package api

import "testing"

func TestRangesAtTheEdges(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/five", "hello")
	w.put("/kv/b/empty", "")
	w.put("/kv/b/packed", "hello", "Content-Encoding", "gzip")
	for _, c := range []struct {
		key, ranges string
		status      int
		part, body  string
	}{
		{"five", "4-", 206, "bytes 4-4/5", "o"},
		{"five", "-9", 206, "bytes 0-4/5", "hello"},
		{"five", "3-99", 206, "bytes 3-4/5", "lo"},
		{"five", "-0, 1-2", 206, "bytes 1-2/5", "el"},
		{"five", "5-", 416, "bytes */5", ""},
		{"five", "3-1", 416, "bytes */5", ""},
		{"five", "-0", 416, "bytes */5", ""},
		{"five", "x", 416, "bytes */5", ""},
		{"empty", "0-", 200, "", ""},
		{"empty", "-1", 200, "", ""},
		{"packed", "0-0", 206, "bytes 0-0/5", "h"},
		{"packed", "0-0,2-2", 200, "", "hello"},
	} {
		res := w.do("GET", "/kv/b/"+c.key, "", "Range", "bytes="+c.ranges)
		if part := res.Header().Get("Content-Range"); res.Code != c.status || part != c.part || c.status != 416 && res.Body.String() != c.body {
			t.Errorf("%+v: %d, %q, %q", c, res.Code, part, res.Body)
		}
	}
}

func TestAValueSaysHowItCanBeRead(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k", "v")
	head := w.want(200, "HEAD", "/kv/b/k", "").Header()
	if head.Get("Accept-Ranges") != "bytes" || head.Get("Vary") != "Accept" {
		t.Errorf("HEAD: %v", head)
	}
	if h := w.want(304, "GET", "/kv/b/k", "", "If-None-Match", head.Get("ETag")).Header(); h.Get("Vary") != "Accept" {
		t.Errorf("304: %v", h)
	}
}
