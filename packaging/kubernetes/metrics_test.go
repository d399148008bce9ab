package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// podMonitor has the fields of the Prometheus Operator's type that the chart uses.
type podMonitor struct {
	meta.TypeMeta
	meta.ObjectMeta `json:"metadata"`
	Spec            struct {
		Selector  meta.LabelSelector `json:"selector"`
		Endpoints []map[string]any   `json:"podMetricsEndpoints"`
	} `json:"spec"`
}

func parse(t *testing.T, text string) (value any) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(text), &value))
	return value
}

func TestScrapingWithTokenAndHTTPS(t *testing.T) {
	monitor := render(t, "db", everything).monitor
	equal(t, "label", monitor.Labels["release"], "1")
	for field, want := range map[string]string{
		"port":          "https",
		"scheme":        "https",
		"tlsConfig":     "{serverName: db-dunlin, ca: {secret: {name: tls, key: ca.crt}}}",
		"authorization": "credentials: {name: db-dunlin-metrics, key: token}",
	} {
		equal(t, field, monitor.Spec.Endpoints[0][field], parse(t, want))
	}
	job := monitor.Spec.Endpoints[0]["relabelings"].([]any)[0].(map[string]any)
	series := fmt.Sprintf("up{%s=%q}", job["targetLabel"], job["replacement"])
	equal(t, "an alert uses "+series, strings.Contains(read(t, "../../docs/dunlin-rules.yml"), series), true)
}

// The operator ignores a PodMonitor whose Secret is missing.
func TestScrapingOpenNodesNeedsNoSecret(t *testing.T) {
	endpoint := render(t, "db", image, "--set=metrics.podMonitor=true,env.DUNLIN_ACCESS=open").monitor.Spec.Endpoints[0]
	delete(endpoint, "relabelings")
	equal(t, "endpoint", any(endpoint), parse(t, "{path: /metrics, port: http}"))
}
