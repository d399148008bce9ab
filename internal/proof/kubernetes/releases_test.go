package kubernetes

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// Two releases with odd names share a namespace, and serve only HTTPS. The backup of one is restored into the other.
func TestTwoReleases(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	withHTTPS := "--set https.secret=tls,https.only=true,backup.target=s3://backups/" + n.id
	releases := []string{"1.a", strings.Repeat("long-", 10) + "end"}
	var sets []*set
	for _, release := range releases {
		n.sh("%s", helm(release, withHTTPS))
		sets = append(sets, n.newSet(n.sh(`helm get notes %s | grep -oP 'statefulset/\K.*'`, release)))
	}
	a, b := sets[0], sets[1]
	n.sh("cd && dunlin cert keys --hosts %s,%s", a.name, b.name)
	n.sh("cd ~/keys && kubectl create secret generic tls --from-file tls.crt=node.crt,tls.key=node.key,ca.crt")
	for _, s := range sets {
		s.tls = trusting(n.sh("cat ~/keys/ca.crt"), s.name)
		s.connect(3)
		s.sh(`printf '%%s\n' DUNLIN_TOKEN=%s AWS_ENDPOINT_URL=http://10.213.0.1:9000 AWS_{REGION,ACCESS_KEY_ID,SECRET_ACCESS_KEY}=test |
			kubectl create secret generic %s-backup --from-env-file /dev/stdin`, s.token, s.name)
	}

	a.fill(5)
	saved := a.stored
	if _, err := b.request(b.client, "GET", saved[0].path, nil); !strings.Contains(fmt.Sprint(err), "404 Not Found") {
		t.Fatalf("reading a key of the other release: %v, want 404", err)
	}
	a.step("a backup by HTTPS", func(*writer) { a.job("backup", "cat") })
	b.step("a restore by HTTPS", func(*writer) {
		b.job("restore", `jq '.spec.template.spec.containers[0].command |= [.[0], "restore", .[2], "--newest", "--users", "--existing=keep"]'`)
	})
	b.stored = append(b.stored, saved...)
	a.scrape(releases[0], withHTTPS)
	b.scrape(releases[1], "") // the pods keep their plain port
	a.readBack()
	a.sh("helm uninstall %s", releases[0])
	b.step("a restart with HTTPS, while the other release goes", func(*writer) {
		b.sh("kubectl rollout restart statefulset/%[1]s && kubectl rollout status statefulset/%[1]s", b.name)
		b.settle(3)
	})
	b.readBack()
}

func trusting(authority, host string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	return &tls.Config{RootCAs: roots, ServerName: host}
}

// job runs the backup's job once, after a filter has edited it. The first attempt must succeed.
func (s *set) job(name, filter string) {
	s.Helper()
	s.sh("kubectl create job %s --from cronjob/%s-backup --dry-run=client -o json | %s | kubectl create -f -", name, s.name, filter)
	s.until("kubectl get job/%s -o json | jq -e '.status.succeeded or .status.failed'", name)
	s.expect("job/"+name, ".status.failed", "")
}

// scrape reads the metrics of all three pods in the way that the chart's PodMonitor describes.
func (s *set) scrape(release, flags string) {
	s.Helper()
	type secretKey struct{ Name, Key string }
	var monitor struct {
		Selector            struct{ MatchLabels map[string]string }
		PodMetricsEndpoints [1]struct {
			Scheme, Port, Path string
			Authorization      struct{ Credentials secretKey }
			TLSConfig          struct {
				ServerName string
				CA         struct{ Secret secretKey }
			}
		}
	}
	spec := s.sh(`helm template %s %schart --set image=%snew,metrics.podMonitor=true %s |
		kubectl label --local -f - a=b -o json | jq 'select(.kind == "PodMonitor").spec'`, release, packaging, images, flags)
	if err := json.Unmarshal([]byte(spec), &monitor); err != nil {
		s.Fatal(err)
	}
	s.sh("kubectl create secret generic %s-metrics --from-literal token=%s", s.name, s.dunlin("user add prometheus"))
	read := func(k secretKey) string {
		return s.sh("kubectl get secret/%s --template '{{index .data %q | base64decode}}'", k.Name, k.Key)
	}
	endpoint := monitor.PodMetricsEndpoints[0]
	scraper, scheme := &set{token: read(endpoint.Authorization.Credentials)}, "http"
	if endpoint.Scheme == "https" {
		scraper.tls, scheme = trusting(read(endpoint.TLSConfig.CA.Secret), endpoint.TLSConfig.ServerName), "https"
	}
	var labels []string
	for label, value := range monitor.Selector.MatchLabels {
		labels = append(labels, label+"="+value)
	}
	targets := strings.Fields(s.sh(`kubectl get pods -l %s -o json |
		jq -r '.items[] | "\(.status.podIP):\(.spec.containers[].ports[] | select(.name == %q).containerPort)"'`,
		strings.Join(labels, ","), endpoint.Port))
	if len(targets) != 3 {
		s.Fatalf("the PodMonitor selects %q, want three pods", targets)
	}
	for _, target := range targets {
		scraper.url = scheme + "://" + target
		body, err := scraper.request(scraper.newClient(false), "GET", endpoint.Path, nil)
		if err != nil || !bytes.Contains(body, []byte("\ndunlin_")) {
			s.Errorf("%s has no metrics of Dunlin: %v", scraper.url, err)
		}
	}
}
