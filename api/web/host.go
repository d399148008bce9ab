package web

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Hostname returns the name or address in a Host header, in lower case, and without port, brackets and final dot.
func Hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// IsLoopback reports whether a Host header names this machine. Browsers always send the header, so an empty one passes.
func IsLoopback(host string) bool {
	host = Hostname(host)
	ip := net.ParseIP(host)
	return host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost") || ip != nil && ip.IsLoopback()
}

// privateDomains are top-level domains that private networks use, and that the public DNS lacks.
var privateDomains = []string{"internal", "local", "localdomain", "lan", "home", "corp", "intranet", "private", "consul", "svc"}

// IsPrivate reports whether a Host header has an IP address, or a name that nobody can register in the public DNS.
func IsPrivate(host string) bool {
	host = Hostname(host)
	dot := strings.LastIndexByte(host, '.')
	if _, err := netip.ParseAddr(host); err == nil || dot < 0 {
		return true
	}
	// Compose also names a container after its network, as in n1.dunlin_default. No top-level domain has an underscore.
	top := host[dot+1:]
	return slices.Contains(privateDomains, top) || strings.HasSuffix(host, ".home.arpa") || strings.Contains(top, "_")
}
