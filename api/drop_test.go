package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestADropContinuesAndResetsThePropertiesLast(t *testing.T) {
	w := newWorld(t, Options{})
	w.want(200, "PUT", "/buckets/b", `{"conflict":"lww"}`)
	for i := range dropPage + 1 {
		w.put(fmt.Sprintf("/kv/b/%04d", i), "v")
	}
	w.put("/kv/other/k", "v")
	isLWW := func() bool { return strings.Contains(w.want(200, "GET", "/buckets/b", "").Body.String(), "lww") }

	w.kv.err = errors.New("broken")
	if w.do("DELETE", "/buckets/b", "").Code < 500 || !isLWW() {
		t.Error("a drop that cannot delete has reset the properties")
	}
	w.kv.err = nil
	var minutes atomic.Int64
	w.handler.api.deps.Now = func() time.Time { return w.clock.Add(time.Duration(minutes.Add(1)) * time.Minute) }
	var doc droppedJSON
	if err := json.Unmarshal(w.want(202, "DELETE", "/buckets/b", "").Body.Bytes(), &doc); err != nil || doc.Deleted != dropPage || !isLWW() {
		t.Errorf("%+v, %v", doc, err)
	}
	if body := w.want(200, "DELETE", "/buckets/b?after="+url.QueryEscape(doc.Next), "").Body.String(); !strings.Contains(body, `"deleted":1}`) || isLWW() {
		t.Error(body)
	}
	w.want(404, "GET", "/kv/b/2000", "")
	w.want(200, "GET", "/kv/other/k", "")
}
