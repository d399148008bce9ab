package admin_test

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
)

func TestHistoryOfThisNodeAndOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := newWorld(t, api.Options{}), newWorld(t, api.Options{})
		w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
			return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
		}
		go other.vitals.Run(t.Context(), func() vitals.Levels { return vitals.Levels{Hints: 3} })
		synctest.Wait()
		for range 20 {
			other.want(400, "GET", "/kv/b/k?r=9", "")
			other.want(200, "GET", "/cluster/members", "") // no request for a key
		}
		time.Sleep(vitals.Step)
		synctest.Wait()
		var doc struct{ Samples []vitals.Sample }
		if err := json.Unmarshal(w.want(200, "GET", "/cluster/history?node=n2", "").Body.Bytes(), &doc); err != nil || len(doc.Samples) != 2 {
			t.Fatalf("%+v, %v", doc, err)
		}
		if s := doc.Samples[1]; s.Requests != 2 || s.Errors != 0 || s.Hints != 3 || *w.overview().Members[1].Vitals != s {
			t.Errorf("%+v", s)
		}
		if own := w.want(200, "GET", "/cluster/history", "").Body.String(); own != `{"node":"n1","step_seconds":10,"samples":[]}`+"\n" {
			t.Errorf("before the first sample: %s", own)
		}
		w.want(400, "GET", "/cluster/history?node=n9", "")
	})
}
