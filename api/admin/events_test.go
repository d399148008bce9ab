package admin_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/apitest"
)

func TestEventsOfThisNodeAndOfAnother(t *testing.T) {
	w, other := newWorld(t, api.Options{}), newWorld(t, api.Options{})
	w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
		return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
	}
	other.want(204, "POST", "/cluster/backup", "")
	w.wantText(200, "GET", "/cluster/events?node=n2", "", `"time":"2030-01-02T03:04:05Z","kind":"backup"`)
	w.wantText(200, "GET", "/cluster/events", "", `{"node":"n1","events":[]}`)
	w.want(400, "GET", "/cluster/events?node=n9", "")

	w.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) { return nil, errors.New("unknown endpoint") }
	w.wantText(502, "GET", "/cluster/events?node=n2", "", "n2 cannot be asked")
}
