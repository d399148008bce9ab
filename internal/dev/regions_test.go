package dev

import (
	"strings"
	"testing"
)

func TestRegionsAsPeopleTypeThem(t *testing.T) {
	for list, want := range map[string]string{
		"nyc,london,tokyo":             "nyc london tokyo",
		" nyc, london ,":               "nyc london",
		"3":                            "name 2 to 5 regions",
		",":                            "name 2 to 5 regions",
		"a,b,c,d,e,f":                  "name 2 to 5 regions",
		"nyc,NYC":                      "NYC is named twice",
		"nyc london":                   "commas between names",
		"nyc,são-paulo":                `"são-paulo" is no name`,
		"a," + strings.Repeat("b", 33): "use 1 to 32",
	} {
		names, err := parseRegions(list)
		if err == nil && strings.Join(names, " ") != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v; want %s", list, names, err, want)
		}
	}
}

func TestNodesKeepTheirRegions(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		nodes   int
		regions string
		fresh   bool
		want    string // the regions of the nodes, or a part of the error
	}{
		{1, "a,b", false, "1 nodes cannot be in 2 regions"},
		{0, "b,a", false, "b b b a a a"},
		{0, "", false, "b b b a a a"},
		{8, "a,b", false, "b b b a a a b a"},
		{0, "a,c", false, "has the regions b,a"},
		{4, "a,b,c", true, "a a b c"},
		{6, "", false, "a a b c b c"},
		{1, "", true, ""},
		{0, "a,b", false, "has no regions"},
	} {
		regions, _ := parseRegions(step.regions)
		d, err := openDir(dir, step.nodes, regions, step.fresh)
		if err != nil {
			if step.want == "" || !strings.Contains(err.Error(), step.want) {
				t.Errorf("%+v: %v", step, err)
			}
			continue
		}
		if err := d.found(step.fresh); err != nil || strings.Join(d.mark.nodeRegions(), " ") != step.want {
			t.Errorf("%+v: %q, %v", step, d.mark.nodeRegions(), err)
		}
		d.close()
	}
}
