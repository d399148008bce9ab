package api

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

// browser keeps cookies.
type browser struct {
	t      *testing.T
	server string
	http   *http.Client
}

func newBrowser(t *testing.T, w *world) *browser {
	server := httptest.NewServer(w.handler)
	t.Cleanup(server.Close)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t, server.URL, &http.Client{Jar: jar}}
}

func (b *browser) do(method, path, body string) *http.Response {
	b.t.Helper()
	req, err := http.NewRequest(method, b.server+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	res, err := b.http.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	_ = res.Body.Close()
	return res
}

func TestCookiesCarryASession(t *testing.T) {
	w := newWorld(t, Options{})
	b := newBrowser(t, w)
	seen := func(want int, hears session.Hears) {
		t.Helper()
		if got := w.kv.gets[len(w.kv.gets)-1]; len(got.Seen) != want || got.Hears != hears {
			t.Errorf("the read knows of %d writes and hears %v, want %d and %v", len(got.Seen), got.Hears, want, hears)
		}
	}
	b.do("PUT", "/kv/b/k?w=1", "v")
	if res := b.do("GET", "/kv/b/k", ""); len(res.Cookies()) > 0 || res.Header.Get("Cache-Control") != "no-cache" {
		t.Errorf("nobody asked for a session: %v", res.Header)
	}
	if res := b.do("PUT", "/kv/b/k?w=1&session=true", "v2"); res.Header.Get("Cache-Control") != "private, no-cache" {
		t.Errorf("%v", res.Header)
	}
	b.do("GET", "/kv/b/k?r=1", "")
	seen(1, session.One)
	b.do("GET", "/kv/b/k?r=1", "")
	seen(2, session.One) // the other sibling was read meanwhile
	b.do("GET", "/kv/b/other?r=1", "")
	seen(0, session.One)
	b.do("GET", "/kv/b/k?session=false", "")
	seen(0, session.AsAsked)
	b.do("DELETE", "/kv/b/k?w=1", "")
	if put := w.kv.lastPut(); !put.HasContext || len(put.Write.Context.Vector) == 0 {
		t.Errorf("the delete does not go by what the session has seen: %+v", put)
	}
	b.do("GET", "/kv/b/k?r=3", "") // all replicas have the tombstone
	b.do("GET", "/kv/b/k?r=1", "")
	seen(0, session.One)
	for _, key := range strings.Fields("a b c d e f g h i j k l m n o p q") {
		b.do("PUT", "/kv/b/"+key+"?w=2", "v")
	}
	b.do("GET", "/kv/b/q?r=1", "")
	seen(0, session.Majority)
}

// Nobody asks for a session in a bucket that has it as a property.
func TestABucketsClientsHaveSessions(t *testing.T) {
	w := newWorld(t, Options{})
	w.want(200, "PUT", "/buckets/s", `{"session":true}`)
	b := newBrowser(t, w)
	b.do("PUT", "/kv/s/k?w=1", "v")
	b.do("GET", "/kv/s/k?r=1", "")
	if got := w.kv.gets[len(w.kv.gets)-1]; len(got.Seen) != 1 {
		t.Errorf("%+v", got)
	}
	w.want(200, "PUT", "/buckets/s", `{"session":null}`)
	if w.Buckets.Get("s").Session {
		t.Error("null is no default")
	}
	w.want(400, "PUT", "/buckets/s", `{"session":"yes"}`)
}

func TestAHeaderCarriesASession(t *testing.T) {
	w := newWorld(t, Options{})
	res := w.do("PUT", "/kv/b/k?w=1", "v", headerSession, "new")
	text := res.Header().Get(headerSession)
	if !strings.Contains(text, "=2") || len(res.Result().Cookies()) > 0 {
		t.Fatalf("%v", res.Header())
	}
	res = w.do("GET", "/kv/b/k?r=1", "", headerSession, text)
	if got := w.kv.gets[len(w.kv.gets)-1]; len(got.Seen) != 1 || res.Header().Get(headerSession) != text {
		t.Errorf("%+v, answered %q after %q", got, res.Header().Get(headerSession), text)
	}
	if res := w.do("GET", "/kv/b/k?r=3", "", headerSession, text); res.Header().Get(headerSession) != newSession {
		t.Errorf("what all replicas hold needs no name: %v", res.Header())
	}
	for _, bad := range []string{"x", "old", text + "x", text[1:], strings.Replace(text, "=", "=-", 1)} {
		w.want(400, "GET", "/kv/b/k", "", headerSession, bad)
	}
	w.want(400, "GET", "/kv/b/k?session=maybe", "")
	w.want(200, "GET", "/kv/b/k", "", "Cookie", "dunlin=1; dunlin.x=y; dunlin..=; other=1") // ignored
}

// A program writes many keys with w=1, and has no name for them any more. An hour later the replicas have them, and one node that is down is
// no reason to doubt each answer.
func TestASessionByHeaderGetsShortAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		s := client.NewSession("")
		c, err := client.New([]string{"http://n1"}, client.Options{HTTPClient: &http.Client{Transport: atOnce{w.handler, nil}}, Session: s})
		if err != nil {
			t.Fatal(err)
		}
		hears := func() session.Hears {
			if _, err := c.Bucket("b").Get(t.Context(), "k0", client.Read{R: "1"}); err != nil {
				t.Fatal(err)
			}
			return w.kv.gets[len(w.kv.gets)-1].Hears
		}
		for i := range 40 {
			w.want(204, "PUT", fmt.Sprintf("/kv/b/k%d", i), "v")
		}
		for i := range 40 {
			if _, err := c.Bucket("b").Put(t.Context(), fmt.Sprint(i), nil, client.Write{W: "1"}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(59 * time.Minute)
		if got := hears(); got != session.All {
			t.Errorf("after 59 minutes it hears %v: %s", got, s)
		}
		time.Sleep(2 * time.Hour)
		if got := hears(); got != session.One {
			t.Errorf("after some hours it hears %v: %s", got, s)
		}
	})
}

// A listing of a session hears so many replicas that one of them has each key that the session wrote.
func TestAListingInASession(t *testing.T) {
	w := newWorld(t, Options{})
	text := w.do("PUT", "/kv/b/k?w=1", "v", headerSession, "new").Header().Get(headerSession)
	w.want(200, "GET", "/kv/b?r=1", "", headerSession, text)
	if got := w.kv.lists[len(w.kv.lists)-1].R; got != quorum.All {
		t.Errorf("r=%d", got)
	}
	w.want(200, "GET", "/kv/b?r=1", "")
	if got := w.kv.lists[len(w.kv.lists)-1].R; got != 1 {
		t.Errorf("without a session: r=%d", got)
	}
}

// A primary is down, and the session has a write that one of the others may lack. The listing shows what the client's r finds, as it
// does without a session.
func TestAListingInASessionDoesWithFewer(t *testing.T) {
	w := newWorld(t, Options{})
	text := w.do("PUT", "/kv/b/k?w=1", "v", headerSession, "new").Header().Get(headerSession)
	w.kv.listers = 2
	for _, query := range []string{"", "?values=true"} {
		rec := w.want(200, "GET", "/kv/b"+query, "", headerSession, text)
		if !strings.Contains(rec.Body.String(), `"k"`) || rec.Header().Get(headerDegraded) == "" {
			t.Errorf("%s: %v %s", query, rec.Header(), rec.Body)
		}
	}
	if got := w.kv.gets[len(w.kv.gets)-1]; got.R != quorum.Local || len(got.Seen) != 1 {
		t.Errorf("a listed value is read with r=%d, and the session names %d writes", got.R, len(got.Seen))
	}
	w.want(503, "GET", "/kv/b?sloppy=false", "", headerSession, text)
	w.want(503, "GET", "/kv/b?r=3", "", headerSession, text)
	w.kv.listers = 0
	if h := w.want(200, "GET", "/kv/b", "", headerSession, text).Header(); h.Get(headerDegraded) != "" {
		t.Errorf("all are heard: %v", h)
	}
}

// In an lww bucket, a session's write wins over what the session has read, whatever the clocks say.
func TestASessionWritesAboveWhatItHasRead(t *testing.T) {
	w := newWorld(t, Options{})
	w.want(200, "PUT", "/buckets/l", `{"conflict":"lww"}`)
	text := w.do("PUT", "/kv/l/k?w=1", "v", headerSession, "new").Header().Get(headerSession)
	w.want(204, "PUT", "/kv/l/k?w=1", "v2", headerSession, text)
	if got := w.kv.lastPut().Write.Context.Stamp; got == 0 {
		t.Error("the write does not know the stamp of the first one")
	}
}

// With many keys, a session has forgotten the stamp of what it has read.
func TestASessionWithoutNamesWritesAboveWhatItHasRead(t *testing.T) {
	w := newWorld(t, Options{})
	w.want(200, "PUT", "/buckets/l", `{"conflict":"lww"}`)
	w.want(204, "PUT", "/kv/l/k", "v")
	text := w.want(200, "GET", "/kv/l/k?r=2", "", headerSession, "quorum=1").Header().Get(headerSession)
	w.want(204, "PUT", "/kv/l/k", "v2", headerSession, text)
	if got := w.kv.lastPut().Write.Context.Stamp; !strings.HasPrefix(text, "quorum=") || got == 0 {
		t.Errorf("after %q, the write has seen the stamp %d", text, got)
	}
}

// A request is repeated after another client has replaced its value. What the session gets to know is the other value, or else its next
// read may show what was there before both.
func TestASessionLearnsWhatHasReplacedItsWrite(t *testing.T) {
	w := newWorld(t, Options{})
	first := w.want(204, "PUT", "/kv/b/k", "v", headerIdempotency, "one") // its answer is lost
	w.want(204, "PUT", "/kv/b/k", "v2", headerContext, first.Header().Get(headerContext))
	again := w.want(204, "PUT", "/kv/b/k?w=1", "v", headerIdempotency, "one", headerSession, "new").Header()
	if again.Get(headerRepeated) != "true" || again.Get(headerSession) == newSession {
		t.Errorf("%v", again)
	}
}

// The answer to a write with returnbody shows other clients' values, too.
func TestASessionLearnsWhatItsWriteShows(t *testing.T) {
	w := newWorld(t, Options{})
	for query, want := range map[string]int{"?w=1": 1, "?w=1&returnbody=true": 2} {
		key := fmt.Sprintf("/kv/b/k%d", want)
		w.want(204, "PUT", key, "v")
		text := w.do("PUT", key+query, "v2", headerSession, "new").Header().Get(headerSession)
		if got := strings.Fields(text); len(got) != want {
			t.Errorf("%s: the session knows of %q, want %d", query, got, want)
		}
	}
}

// The answer to a write with returnbody is that of a write and of a read.
func TestACookieIsSetOnce(t *testing.T) {
	w := newWorld(t, Options{})
	set := map[string]bool{}
	for _, c := range w.want(200, "PUT", "/kv/b/k?w=1&session=true&returnbody=true", "v").Result().Cookies() {
		if set[c.Name] {
			t.Errorf("%s is set twice", c.Name)
		}
		set[c.Name] = true
	}
	if len(set) != 2 {
		t.Errorf("%v", set)
	}
}

// A browser was closed and opened again: it has dropped the cookie without an age, and kept those that last an hour.
func TestASessionOutlivesTheBrowser(t *testing.T) {
	w := newWorld(t, Options{})
	var kept []string
	for _, c := range w.want(204, "PUT", "/kv/b/k?w=1&session=true", "v").Result().Cookies() {
		if c.MaxAge > 0 {
			kept = append(kept, c.Name+"="+c.Value)
		}
	}
	w.want(200, "GET", "/kv/b/k?r=1", "", "Cookie", strings.Join(kept, "; "))
	if got := w.kv.gets[len(w.kv.gets)-1]; len(got.Seen) != 1 {
		t.Errorf("with %q, the read knows of %d writes", kept, len(got.Seen))
	}
}

// atOnce hands requests to a handler. The PUTs wait for each other, if they have a group.
type atOnce struct {
	http.Handler
	puts *sync.WaitGroup
}

func (a atOnce) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.puts != nil && r.Method == http.MethodPut {
		a.puts.Done()
		a.puts.Wait()
	}
	rec := httptest.NewRecorder()
	a.ServeHTTP(rec, r)
	return rec.Result(), nil
}

// Each write adds a name to the session, before any of them can know of the others.
func TestAClientsSessionGoesOnAfterManyWritesAtOnce(t *testing.T) {
	w := newWorld(t, Options{})
	var puts, done sync.WaitGroup
	s := client.NewSession("")
	opt := client.Options{HTTPClient: &http.Client{Transport: atOnce{w.handler, &puts}}, Session: s, MaxCalls: -1}
	c, err := client.New([]string{"http://n1"}, opt)
	if err != nil {
		t.Fatal(err)
	}
	puts.Add(maxSeen + 1)
	for i := range maxSeen + 1 {
		done.Go(func() {
			if _, err := c.Bucket("b").Put(t.Context(), fmt.Sprint(i), nil, client.Write{}); err != nil {
				t.Error(err)
			}
		})
	}
	done.Wait()
	if _, err := c.Bucket("b").Get(t.Context(), "1", client.Read{}); err != nil {
		t.Fatal(err)
	}
	if got := w.kv.gets[len(w.kv.gets)-1]; got.Hears != session.All || !strings.HasPrefix(s.String(), "all=") || strings.Contains(s.String(), " ") {
		t.Errorf("the read hears %v, and the session is %.100q", got.Hears, s)
	}
}

func TestTheParameterSessionCountsBesideTheHeader(t *testing.T) {
	w := newWorld(t, Options{})
	text := w.want(204, "PUT", "/kv/b/k?w=1", "v", headerSession, "new").Header().Get(headerSession)
	w.want(200, "GET", "/kv/b/k?r=1&session=false", "", headerSession, text)
	if got := w.kv.gets[len(w.kv.gets)-1]; len(got.Seen) != 0 {
		t.Errorf("session=false: the read knows of %d writes", len(got.Seen))
	}
	w.want(400, "GET", "/kv/b/k?session=maybe", "", headerSession, text)
}

// No live replica knows what the session has written. The manual promises Dunlin-Degraded, or 503.
func TestAWriteInASessionTellsOfDoubt(t *testing.T) {
	w := newWorld(t, Options{})
	text := w.want(204, "PUT", "/kv/b/k?w=1", "own", headerSession, newSession).Header().Get(headerSession)
	w.kv.low = true
	for _, x := range [][]string{{"?replace=true"}, {"", "If-None-Match", `"x"`}} {
		res := w.do("PUT", "/kv/b/k"+x[0], "next", append(x[1:], headerSession, text)...)
		if res.Code != 503 && res.Header().Get(headerDegraded) == "" {
			t.Errorf("%v: %d, and no word of doubt: %v", x, res.Code, res.Header())
		}
	}
	if res := w.do("DELETE", "/kv/b/k", "", headerSession, text); res.Code != 503 {
		t.Errorf("DELETE: %d", res.Code)
	}
}

// headerSize returns the bytes and the fields of an answer's header.
func headerSize(h http.Header) (size, fields int) {
	for name, values := range h {
		for _, v := range values {
			size, fields = size+len(name+": "+v+"\r\n"), fields+1
		}
	}
	return size, fields
}

// A page sends 100 writes at once, so that each answer adds a cookie. The following answers delete the cookies, some at a time.
func TestManyCookiesGoInSmallAnswers(t *testing.T) {
	w := newWorld(t, Options{})
	jar := map[string]string{}
	keep := func(res *httptest.ResponseRecorder) {
		if size, fields := headerSize(res.Header()); size > 2048 || fields > 40 {
			t.Fatalf("a header of %d bytes in %d fields", size, fields)
		}
		for _, c := range res.Result().Cookies() {
			if jar[c.Name] = c.Value; c.MaxAge < 0 {
				delete(jar, c.Name)
			}
		}
	}
	for i := range 100 {
		keep(w.want(204, "PUT", fmt.Sprintf("/kv/b/k%d?w=1", i), "v", "Cookie", "dunlin=1"))
	}
	for range 6 {
		var cookies []string
		for name, value := range jar {
			cookies = append(cookies, name+"="+value)
		}
		keep(w.want(200, "GET", "/kv/b/k1?r=1", "", "Cookie", strings.Join(cookies, "; ")))
	}
	if len(jar) > 32 || jar[cookieName+wordAll] == "" {
		t.Errorf("%d cookies are left: %v", len(jar), jar)
	}
}

// Whatever a session has seen, its part of the header leaves room for the context and the rest within 4 KiB.
func TestASessionTakesAThirdOfTheHeader(t *testing.T) {
	const stamp = vclock.Stamp(1) << 57
	for _, late := range []int{1, 2, session.OnlyHints} {
		for _, count := range []int{1, 8, 15, 31, 100} {
			for kind := range 4 {
				byHeader := kind%2 == 1
				s := &clientSession{byHeader: byHeader, secure: true, serial: 100_000}
				s.Regional = kind >= 2
				for i := range 10 * count {
					s.Add(session.Name{Key: uint64(i), Counter: 1000, Late: late, Stamp: stamp})
				}
				read := session.Answer{Key: 1 << 40, Late: late, Read: true, LastWriteWins: true}
				for i := range count {
					read.Object.Siblings = append(read.Object.Siblings, vclock.Sibling{Dot: vclock.Dot{Counter: uint64(1000 + i)}, Stamp: stamp})
				}
				h := http.Header{}
				s.answer(h, read)
				if size, fields := headerSize(h); size > 1400 || fields > 20 {
					t.Errorf("late %d, %d siblings, by header %t: %d bytes in %d fields", late, count, byHeader, size, fields)
				}
			}
		}
	}
}

func TestCookiesAreSecureOverHTTPS(t *testing.T) {
	w := newWorld(t, Options{})
	for _, c := range []struct {
		base, forwarded string
		secure          bool
	}{{"http://n1", "", false}, {"http://n1", "http", false}, {"https://n1", "", true}, {"http://n1", "https", true}, {"http://n1", "https, http", true}} {
		cookies := w.want(204, "PUT", c.base+"/kv/b/k?w=1&session=true", "v", "X-Forwarded-Proto", c.forwarded).Result().Cookies()
		if len(cookies) != 2 || cookies[0].Secure != c.secure || cookies[1].Secure != c.secure {
			t.Errorf("%+v: %v", c, cookies)
		}
	}
}
