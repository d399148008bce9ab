package kubernetes

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/labels"
)

const (
	image         = "dunlin:latest"
	patience      = 4 * time.Minute
	dnsDelay      = 8 * time.Second // a pod's name has no address, or its old one, for so long
	endpointDelay = time.Second     // the service sends requests to a deleted pod for so long
)

// cluster does for the manifest what the controllers of Kubernetes would do.
type cluster struct {
	manifest
	t      *testing.T
	name   string // of the network, and the prefix of containers
	dir    string
	dns    *dns
	lastIP netip.Addr

	mu   sync.Mutex
	pods map[int]*pod // by ordinal
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	m, _ := load(t)
	c := &cluster{manifest: m, t: t, name: fmt.Sprint("dunlin-k8s-", os.Getpid()), dir: t.TempDir(), pods: map[int]*pod{}}
	c.lastIP = newNetwork(t, c.name)
	c.dns = newDNS(t, c.lastIP, m.peers.Name)
	resolver := fmt.Sprintf("nameserver %s\nsearch %s svc.cluster.local cluster.local\noptions ndots:5\n", c.lastIP, domain)
	c.must(os.WriteFile(c.dir+"/resolv.conf", []byte(resolver), 0o644))
	t.Cleanup(func() {
		for _, p := range c.all() {
			p.endProbes()
			if t.Failed() {
				log, _ := tryDocker("logs", "--tail", "25", p.container)
				t.Logf("%s at %s:\n%s", p.name, p.ip, log)
			}
			if _, err := tryDocker("rm", "--force", "--volumes", p.container); err != nil {
				t.Error(err)
			}
		}
	})
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// volume returns the directory of the secret or of a pod's claim. Root and fsGroup own a new one.
func (c *cluster) volume(name, pod string) string {
	spec := c.set.Spec.Template.Spec
	group := int(*spec.SecurityContext.FSGroup)
	for _, v := range spec.Volumes {
		if v.Name != name {
			continue
		}
		file := filepath.Join(c.dir, v.Secret.SecretName, "secret")
		if os.Mkdir(filepath.Dir(file), 0o755) == nil {
			mode := os.FileMode(*v.Secret.DefaultMode)
			c.must(errors.Join(os.WriteFile(file, []byte(rand.Text()), mode), os.Chmod(file, mode), os.Chown(file, 0, group)))
		}
		return filepath.Dir(file)
	}
	dir := filepath.Join(c.dir, name+"-"+pod)
	if os.Mkdir(dir, 0o755) == nil { // a new file system has lost+found
		c.must(errors.Join(os.Mkdir(dir+"/lost+found", 0o700), os.Chown(dir, 0, group), os.Chmod(dir, 0o775|os.ModeSetgid)))
	}
	return dir
}

func (c *cluster) podName(ordinal int) string { return fmt.Sprint(c.set.Name, "-", ordinal) }

func (c *cluster) deleteClaim(ordinal int) {
	c.must(os.RemoveAll(c.volume(c.set.Spec.VolumeClaimTemplates[0].Name, c.podName(ordinal))))
}

func (c *cluster) all() []*pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.pods))
}

func (c *cluster) newIP() netip.Addr {
	c.lastIP = c.lastIP.Next()
	return c.lastIP
}

// create starts a pod in one of three zones. Its name resolves after dnsDelay.
func (c *cluster) create(ordinal int, ip netip.Addr) {
	c.t.Helper()
	p := &pod{
		name: c.podName(ordinal), zone: fmt.Sprint("zone-", ordinal%3), container: fmt.Sprint(c.name, "-", ordinal), ip: ip,
		labels: maps.Clone(c.set.Spec.Template.Labels), endProbes: func() {},
	}
	c.mu.Lock()
	c.pods[ordinal] = p
	c.mu.Unlock()
	docker(c.t, c.runArguments(p)...)
	c.watch(p)
	delayed := time.AfterFunc(dnsDelay, func() {
		if c.peers.Spec.PublishNotReadyAddresses || p.ready() {
			c.dns.publish(p.name, ip)
		}
	})
	c.t.Cleanup(func() { delayed.Stop() })
}

// delete ends a pod as Kubernetes does: the service forgets it while preStop runs, then it gets SIGTERM.
func (c *cluster) delete(ordinal int) {
	c.t.Helper()
	p := c.pods[ordinal]
	p.endProbes()
	time.AfterFunc(endpointDelay, func() { p.readySince.Store(nil) })
	preStop := c.container().Lifecycle.PreStop.Sleep.Seconds
	time.Sleep(seconds(preStop))
	docker(c.t, "stop", "-t", fmt.Sprint(*c.set.Spec.Template.Spec.TerminationGracePeriodSeconds-preStop), p.container)
	if code := docker(c.t, "inspect", "-f", "{{.State.ExitCode}}", p.container); code != "0" {
		c.t.Fatalf("%s ended with code %s", p.name, code)
	}
	c.kill(ordinal)
}

// kill removes a pod without warning, as the loss of its machine does.
func (c *cluster) kill(ordinal int) {
	c.t.Helper()
	p := c.pods[ordinal]
	p.endProbes()
	if log := docker(c.t, "logs", p.container); strings.Contains(log, "is no setting") {
		c.t.Errorf("%s has a variable that it does not know:\n%s", p.name, log)
	}
	docker(c.t, "rm", "--force", "--volumes", p.container)
	c.mu.Lock()
	delete(c.pods, ordinal)
	c.mu.Unlock()
}

// available waits until every pod has been ready for minReadySeconds.
func (c *cluster) available() {
	c.t.Helper()
	until(c.t, func() error {
		for _, p := range c.all() {
			if since := p.readySince.Load(); since == nil || time.Since(*since) < seconds(c.set.Spec.MinReadySeconds) {
				return fmt.Errorf("%s is not available", p.name)
			}
		}
		return nil
	})
}

func (c *cluster) scale(replicas int) {
	c.t.Helper()
	for len(c.pods) > replicas {
		c.delete(len(c.pods) - 1)
	}
	for len(c.pods) < replicas {
		if c.set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
			c.available()
		}
		c.create(len(c.pods), c.newIP())
	}
}

// roll replaces one pod after the other, from the highest ordinal down. Each gets a new address.
func (c *cluster) roll() {
	c.t.Helper()
	for ordinal := len(c.pods) - 1; ordinal >= 0; ordinal-- {
		c.delete(ordinal)
		c.create(ordinal, c.newIP())
		c.available()
	}
}

// restartAll kills all pods, and then starts each at the address that next returns.
func (c *cluster) restartAll(next func(old []netip.Addr, ordinal int) netip.Addr) {
	c.t.Helper()
	var old []netip.Addr
	for ordinal := range len(c.pods) {
		old = append(old, c.pods[ordinal].ip)
		c.kill(ordinal)
	}
	for ordinal := range old {
		c.create(ordinal, next(old, ordinal))
	}
}

// exec is kubectl exec dunlin-0 -- /dunlin.
func (c *cluster) exec(args ...string) string {
	c.t.Helper()
	return docker(c.t, append([]string{"exec", c.pods[0].container, "/dunlin"}, args...)...)
}

// unlabel is kubectl label pod NAME LABEL-.
func (c *cluster) unlabel(ordinal int, label string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pods[ordinal].labels, label)
}

// endpoints returns the URLs behind the service for clients.
func (c *cluster) endpoints() (urls []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.pods {
		if p.ready() && labels.SelectorFromSet(c.clients.Spec.Selector).Matches(p.labels) {
			urls = append(urls, c.url(p))
		}
	}
	return urls
}

func (c *cluster) url(p *pod) string {
	return fmt.Sprintf("http://%s:%d", p.ip, c.port(c.clients.Spec.Ports[0].TargetPort))
}

func until(t *testing.T, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(250 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
