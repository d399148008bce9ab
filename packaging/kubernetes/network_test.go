package kubernetes

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const domain = "default.svc.cluster.local"

func tryDocker(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, "docker", args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("docker %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func docker(t *testing.T, args ...string) string {
	t.Helper()
	out, err := tryDocker(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// newNetwork makes a Docker network without a way out, and returns this machine's address in it.
func newNetwork(t *testing.T, name string) (gateway netip.Addr) {
	t.Helper()
	// docker run --ip needs a subnet that was named. Docker finds a free one, which another test may take before it is named.
	var err error
	for range 5 {
		docker(t, "network", "create", name)
		subnet := docker(t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", name)
		docker(t, "network", "rm", name)
		gateway = netip.MustParsePrefix(subnet).Addr().Next()
		if _, err = tryDocker("network", "create", "--internal", "--subnet", subnet, "--gateway", gateway.String(), name); err == nil {
			t.Cleanup(func() { docker(t, "network", "rm", name) })
			return gateway
		}
	}
	t.Fatal(err)
	return gateway
}

// dns stands in for the cluster's DNS. It knows the names of one headless service.
type dns struct {
	service string
	mu      sync.Mutex
	pods    map[string]netip.Addr
	missed  int // questions for a pod without a record
}

func newDNS(t *testing.T, at netip.Addr, service string) *dns {
	t.Helper()
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at, 53)))
	if err != nil {
		t.Fatal(err)
	}
	d := &dns{service: service + "." + domain + ".", pods: map[string]netip.Addr{}}
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = conn.Close(); serving.Wait() })
	serving.Go(func() {
		for buffer := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			d.answer(&m)
			if packed, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(packed, from) // the resolver asks again
			}
		}
	})
	return d
}

func (d *dns) answer(m *dnsmessage.Message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := m.Questions[0]
	m.Response, m.Authoritative, m.RecursionAvailable, m.RCode, m.Additionals = true, true, true, dnsmessage.RCodeNameError, nil
	for pod, ip := range d.pods {
		if !slices.Contains([]string{d.service, pod + "." + d.service}, q.Name.String()) {
			continue
		}
		m.RCode = dnsmessage.RCodeSuccess
		if q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: uint32(dnsDelay / time.Second)}, Body: &dnsmessage.AResource{A: ip.As4()},
			})
		}
	}
	if m.RCode == dnsmessage.RCodeNameError && strings.HasSuffix(q.Name.String(), "."+d.service) {
		d.missed++
	}
}

func (d *dns) publish(pod string, ip netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pods[pod] = ip
}

func (d *dns) misses() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.missed
}
