package bulk

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestAKeyWithoutAMajorityIsSkippedOrStopsTheWriter(t *testing.T) {
	c := testnode.Start(t)
	memberDown := throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		if !bytes.Contains(body, []byte(`"bucket":"lost"`)) || !answerGets(w, body, unavailable) {
			node.ServeHTTP(w, r)
		}
	})
	results := writeAll(t, memberDown, WriterOptions{Existing: Keep, SkipUnreadable: true},
		textRecord("lost", "a", "v"), textRecord("b", "b", "v"))
	if !errors.Is(results["a"].Err, ErrReplicaAway) || results["b"].Outcome != Stored {
		t.Errorf("%+v", results)
	}
	w := NewWriter(t.Context(), memberDown, WriterOptions{Existing: Keep, GiveUp: 200 * time.Millisecond})
	if err := errors.Join(w.Write(t.Context(), textRecord("lost", "a", "v")), w.Close()); !errors.Is(err, ErrGaveUp) {
		t.Error(err)
	}
}
