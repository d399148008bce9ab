package node

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/docs"
	"github.com/dunlindb/dunlin/internal/command/monitoring"
)

// metrics returns the labels of all of a running node's own metrics, by name, also of those that have no value yet.
func metrics(t *testing.T, n *Node) map[string]string {
	t.Helper()
	descs := make(chan *prometheus.Desc)
	go func() {
		n.registry.Describe(descs)
		close(descs)
	}()
	format := regexp.MustCompile(`fqName: "(dunlin_\w+)".* variableLabels: \{([^}]*)\}`)
	found := map[string]string{}
	for d := range descs {
		if m := format.FindStringSubmatch(d.String()); m != nil {
			found[m[1]] = m[2]
		}
	}
	if len(found) == 0 {
		t.Fatal("the node has no metrics")
	}
	return found
}

// docs/monitoring.md names each metric of a node once in its table, with its labels, and nothing else. The alert rules and the dashboard
// use only what there is.
func TestMetricsAreDocumented(t *testing.T) {
	found := metrics(t, start(t, settings(t, 1)[0]))
	page, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{"docs/dunlin-rules.yml": docs.AlertRules, "internal/command/monitoring/dashboard.json": monitoring.Dashboard} {
		for _, name := range regexp.MustCompile(`dunlin_\w+`).FindAllString(text, -1) {
			if _, ok := found[strings.TrimSuffix(name, "_bucket")]; !ok {
				t.Errorf("%s uses %s, which is no metric", file, name)
			}
		}
	}
	documented := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`dunlin_[^|]*)\\|").FindAllStringSubmatch(string(page), -1) {
		for _, m := range regexp.MustCompile("`(\\w+)(?:\\{([^}]*)\\})?`").FindAllStringSubmatch(row[1], -1) {
			labels, ok := found[m[1]]
			switch {
			case !ok:
				t.Errorf("docs/monitoring.md lists %s, which is no metric", m[1])
			case documented[m[1]]:
				t.Errorf("docs/monitoring.md lists %s twice", m[1])
			case labels != m[2]:
				t.Errorf("docs/monitoring.md gives %s the labels {%s}; it has {%s}", m[1], m[2], labels)
			}
			documented[m[1]] = true
		}
	}
	for name, labels := range found {
		if !documented[name] {
			t.Errorf("docs/monitoring.md does not list `%s`", strings.TrimSuffix(name+"{"+labels+"}", "{}"))
		}
	}
}
