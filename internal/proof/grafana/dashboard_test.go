// Package grafana checks the dashboard against the types that Grafana generates from its own schemas. It is a module of its own, so that
// the product does not depend on them.
package grafana

//lint:file-ignore SA1019 The dashboard has the classic format, because Grafana before version 12 reads no other.

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// decode refuses unknown fields, missing fields, and values of a wrong type or out of range.
func decode(text []byte) (d dashboard.Dashboard, err error) {
	var raw struct {
		Panels []struct{ Targets []json.RawMessage }
	}
	err = errors.Join(json.Unmarshal(text, &d), json.Unmarshal(text, &raw), realError(new(dashboard.Dashboard).UnmarshalJSONStrict(text)))
	for _, p := range raw.Panels {
		for _, query := range p.Targets { // the dashboard's decoder accepts any query
			err = errors.Join(err, realError(new(prometheus.Dataquery).UnmarshalJSONStrict(query)))
		}
	}
	return d, errors.Join(err, d.Validate())
}

// realError drops the empty list of errors with which the strict decoders report success.
func realError(err error) error {
	if list, ok := errors.AsType[cog.BuildErrors](err); ok && len(list) == 0 {
		return nil
	}
	return err
}

func TestDashboardFitsGrafanasTypes(t *testing.T) {
	types := cog.NewRuntime()
	types.RegisterPanelcfgVariant(stat.VariantConfig())
	types.RegisterPanelcfgVariant(timeseries.VariantConfig())
	text, err := os.ReadFile("../../command/monitoring/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	d, err := decode(text)
	if err != nil {
		t.Fatal(err)
	}
	ids := map[uint32]bool{}
	for _, p := range d.Panels {
		if p.Panel == nil { // a row
			continue
		}
		if _, known := types.ConfigForPanelcfgVariant(p.Panel.Type); !known || ids[*p.Panel.Id] || *p.Panel.Datasource.Uid != "${datasource}" {
			t.Errorf("panel %q needs a registered type, an id of its own, and the data source ${datasource}", *p.Panel.Title)
		}
		ids[*p.Panel.Id] = true
	}
	if len(ids) == 0 {
		t.Error("the dashboard has no panels")
	}
	// The check must reach the dashboard, its variables, the panels, their options and their queries.
	for _, field := range []string{`"graphTooltip"`, `"includeAll"`, `"gridPos"`, `"colorMode"`, `"showLegend"`, `"legendFormat"`} {
		if _, err := decode(bytes.Replace(text, []byte(field), []byte(`"misspelt"`), 1)); err == nil {
			t.Errorf("a misspelt %s is accepted", field)
		}
	}
}
