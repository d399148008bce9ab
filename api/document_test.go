package api

import (
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/vclock"
)

// A document has the same bytes as encoding/json makes of the whole.
func FuzzDocument(f *testing.F) {
	for _, seed := range []string{"", "tea", `"value":""`, "\x00\b\f\n\r\t\x1f\x7f\\<&>", "a\u2028€\u2029", "\xff\xe2\x80"} {
		f.Add(seed, []byte(seed))
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		res := resultJSON{Siblings: []siblingJSON{
			{valueJSON: valueOf(&vclock.Sibling{Value: value, ContentType: key})},
			{Deleted: true},
			{valueJSON: valueOf(&vclock.Sibling{Value: []byte("last")})},
		}}
		res.setKey(key)
		got := httptest.NewRecorder()
		documentOf(&res).send(got, 200)
		first, _ := text(value)
		res.Siblings[0].Value, res.Siblings[2].Value = &first, new("last")
		if want := string(web.JSONLine(res)); got.Body.String() != want || got.Header().Get("Content-Length") != strconv.Itoa(len(want)) {
			t.Errorf("got %s with %v, want %s", got.Body, got.Header(), want)
		}
	})
}
