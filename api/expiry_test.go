package api

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/vclock"
)

// Every form in which a value is read says when it expires, in the same words.
func TestReadsTellTheExpiry(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k?ttl=1h", "v")
	w.put("/kv/b/for-ever", "v")
	const at = "2030-01-02T04:04:05Z"
	for _, method := range []string{"GET", "HEAD"} {
		if got := w.want(200, method, "/kv/b/k", "").Header().Get(headerExpires); got != at {
			t.Errorf("%s: Dunlin-Expires %q, want %s", method, got, at)
		}
		if got, said := w.want(200, method, "/kv/b/for-ever", "").Header()[headerExpires]; said {
			t.Errorf("%s of a value that never expires: %q", method, got)
		}
	}
	forms := []string{
		w.want(200, "GET", "/kv/b?values=true", "").Body.String(),
		w.want(200, "POST", "/batch", `{"op":"get","bucket":"b","key":"k"}`).Body.String(),
		w.want(200, "GET", "/kv/b/k", "", "Accept", objectType).Body.String(),
		w.want(200, "GET", "/kv/b/k?trace=1", "", "Accept", "application/json").Body.String(),
	}
	w.put("/kv/b/k", "sibling")
	forms = append(forms, w.want(300, "GET", "/kv/b/k", "", "Accept", "application/json").Body.String())
	for _, text := range forms {
		if strings.Count(text, `"expires":"`+at+`"`) != 1 {
			t.Errorf("not told once: %s", text)
		}
	}
	if parts := w.want(300, "GET", "/kv/b/k", "").Body.String(); strings.Count(parts, "Dunlin-Expires: "+at+"\r\n") != 1 {
		t.Errorf("not told once: %s", parts)
	}
}

// A copy of a value expires when the value does.
func TestExpiryOfAnOperation(t *testing.T) {
	w := newWorld(t, Options{})
	put := func(fields string) string {
		return w.want(200, "POST", "/batch?ttl=5m", `{"op":"put","bucket":"b","key":"k","value":"v"`+fields+`}`).Body.String()
	}
	for at, want := range map[string]string{
		"2030-01-03T00:00:00.123Z": "", "2030-01-02T05:04:05+01:00": "",
		"2030-01-02T03:04:05Z": "has passed", "1999-12-31T23:59:59Z": "has passed", "2041-01-01T00:00:00Z": "leave it out",
		"": "such as 2030-01-02T04:04:05Z", "1h": "ttl", "1893552000000": "such as",
	} {
		before := w.kv.written()
		got := put(`,"expires":"` + at + `"`)
		if want != "" {
			if w.kv.written() != before || !strings.Contains(got, want) || !strings.Contains(got, `"parameter":"expires"`) {
				t.Errorf("expires=%s: %s", at, got)
			}
			continue
		}
		instant, err := time.Parse(time.RFC3339, at)
		if err != nil {
			t.Fatal(err)
		}
		if w.kv.lastPut().Write.Expiry != instant.UnixMilli() {
			t.Errorf("expires=%s became %d: %s", at, w.kv.lastPut().Write.Expiry, got)
		}
	}
	put("")
	if got, want := w.kv.lastPut().Write.Expiry, w.clock.Add(5*time.Minute).UnixMilli(); got != want {
		t.Errorf("without expires it is %d, want that of the ttl %d", got, want)
	}
	if got := w.want(200, "POST", "/batch", `{"op":"delete","bucket":"b","key":"k","expires":"2030-01-03T00:00:00Z"}`).Body.String(); !strings.Contains(got, `"status":400`) {
		t.Errorf("a delete that expires: %s", got)
	}
}

func TestAPutTakesAnExactExpiry(t *testing.T) {
	w := newWorld(t, Options{})
	want := time.Date(2030, 1, 3, 0, 0, 0, 123e6, time.UTC).UnixMilli()
	for _, at := range []string{"2030-01-03T00:00:00.123Z", "2030-01-03T01:00:00.123%2B01:00", "2030-01-03T01:00:00.123+01:00"} {
		w.want(204, "PUT", "/kv/b/k?expires="+at, "v")
		if got := w.kv.lastPut().Write.Expiry; got != want {
			t.Errorf("expires=%s became %d, want %d", at, got, want)
		}
	}
	before := w.kv.written()
	for _, at := range []string{"", "1h", "1999-12-31T23:59:59Z", "2030-01-03T00:00:00Z&ttl=1h"} {
		w.want(400, "PUT", "/kv/b/k?expires="+at, "v")
	}
	if w.kv.written() != before {
		t.Error("a refused PUT was stored")
	}
}

func TestExpiryComesBackAsItWas(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		now := time.UnixMilli(rapid.Int64Range(0, 1<<42).Draw(t, "now"))
		at := now.UnixMilli() + rapid.Int64Range(1, buckets.MaxTTL.Milliseconds()).Draw(t, "ttl")
		got, p := parseExpires(expires(&vclock.Sibling{Expiry: at}), now)
		if p != nil || got != at {
			t.Fatalf("%d at %v came back as %d: %+v", at, now, got, p)
		}
	})
}
