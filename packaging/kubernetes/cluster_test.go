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

	"k8s.io/apimachinery/pkg/labels"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

const (
	image         = "dunlin:latest"
	patience      = 4 * time.Minute
	dnsDelay      = 8 * time.Second // a pod's name has no address, or its old one, for so long
	endpointDelay = time.Second     // the service sends requests to a deleted pod for so long
)

// cluster runs the pods of its controller as containers, all from one image. It also plays kubelet, DNS and service.
type cluster struct {
	manifest
	controller *controller
	t          *testing.T
	name       string // of the network, and the prefix of containers
	dir        string
	dns        *dns
	gateway    netip.Addr // this machine
	lastIP     netip.Addr

	mu   sync.Mutex
	pods map[int]*pod // by ordinal
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	m, _ := load(t)
	c := &cluster{manifest: m, t: t, name: fmt.Sprint("dunlin-k8s-", os.Getpid()), dir: t.TempDir(), pods: map[int]*pod{}}
	c.controller = newController(m, c)
	c.gateway = newNetwork(t, c.name)
	c.lastIP = c.gateway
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

func (c *cluster) podName(ordinal int) string { return c.controller.podName(ordinal) }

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

// stop ends a pod as Kubernetes does: the service forgets it while preStop runs, then it gets SIGTERM.
func (c *cluster) stop(ordinal int) {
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

func (c *cluster) start(ordinal int)    { c.create(ordinal, c.newIP()) }
func (c *cluster) pass(d time.Duration) { time.Sleep(d) }

func (c *cluster) readyFor(ordinal int) (time.Duration, bool) {
	if since := c.pods[ordinal].readySince.Load(); since != nil {
		return time.Since(*since), true
	}
	return 0, false
}

func (c *cluster) dunlin(ordinal int, args ...string) (string, error) {
	return tryDocker(append([]string{"exec", c.pods[ordinal].container, "/dunlin"}, args...)...)
}

// syncUntil runs the controller until a condition holds.
func (c *cluster) syncUntil(what string, holds func() bool) {
	c.t.Helper()
	poll.Eventually(c.t, patience, what, func() bool { c.controller.sync(); return holds() })
}

// scale is kubectl scale. It waits until there are so many pods.
func (c *cluster) scale(replicas int) {
	c.t.Helper()
	*c.set.Spec.Replicas = int32(replicas)
	c.syncUntil("scaled", func() bool { return len(c.pods) == replicas })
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
