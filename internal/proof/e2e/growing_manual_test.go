package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// TestManualOfGrowing follows "From one node to three" in docs/install.md, from the packaged settings. Loopback addresses stand for the
// machines, a variable for each host's name, and signals for systemctl.
func TestManualOfGrowing(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	const page, keys = "docs/install.md", 50
	_, section, _ := strings.Cut(readPage(t, page), "\n## From one node to three\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, added, _ := strings.Cut(section, "```yaml\n")
	added, _, _ = strings.Cut(added, "```")
	packaged := readPage(t, "packaging/systemd/dunlin.yaml")
	edited := regexp.MustCompile(`(?m)^(rpc|gossip): .*\n`).ReplaceAllString(packaged, "") + added

	f, etc := newFlock(t, 3), t.TempDir()
	places := []string{"/etc/dunlin", etc}
	for _, machine := range []string{"127.0.0.1", "10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		host := fleet.Loopback()
		ports, err := fleet.FreePorts(host, 2)
		if err != nil {
			t.Fatal(err)
		}
		places = append(places, machine+":8100", fmt.Sprint(host, ":", ports[0]), machine+":8200", fmt.Sprint(host, ":", ports[1]))
	}
	here := strings.NewReplacer(places...)
	start := func(i int, settings string) {
		p := f.nodes[i]
		own := strings.NewReplacer("/var/lib/dunlin", p.dir, "127.0.0.1:8000", p.http,
			"rpc: 10.0.0.1", fmt.Sprint("rpc: 10.0.0.", i+1), "gossip: 10.0.0.1", fmt.Sprint("gossip: 10.0.0.", i+1))
		file := filepath.Join(etc, p.name+".yaml")
		if err := os.WriteFile(file, []byte(here.Replace(own.Replace(settings))), 0o600); err != nil {
			t.Fatal(err)
		}
		p.env = []string{"DUNLIN_CONFIG=" + file, "DUNLIN_NAME=" + p.name, "DUNLIN_MIN_FREE=64MiB"}
		f.start(p)
	}
	n1 := f.nodes[0]
	start(0, packaged)
	f.ready(n1)
	for i := range keys {
		expect(t, 204, "PUT", n1.url(fmt.Sprintf("/kv/b/k%d", i)), "v")
	}
	for _, s := range stepsOf(page, section) {
		switch {
		case s.command == "systemctl restart dunlin":
			f.signal(n1, syscall.SIGTERM)
			start(0, edited)
			f.ready(n1)
		case s.command == "systemctl enable --now dunlin":
			start(1, edited)
			start(2, edited)
		case strings.HasPrefix(s.command, "dunlin "):
			followReplacement(t, []step{s}, commandsAt(t, n1))
		default:
			inRepository(t, "sh", "-ec", strings.Replace(here.Replace(s.command), "-o dunlin", fmt.Sprint("-o ", os.Getuid()), 1))
		}
	}
	f.signal(n1, syscall.SIGKILL)
	for i := range keys {
		expect(t, 200, "GET", f.nodes[2].url(fmt.Sprintf("/kv/b/k%d", i)), "")
	}
	expect(t, 204, "PUT", f.nodes[1].url("/kv/b/later"), "v")
}
