package certs

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const maxHostName = 253

var (
	// Underscores are not valid in DNS, but the names of containers have them and clients accept them.
	hostName = regexp.MustCompile(`^(\*\.)?([a-z0-9_][a-z0-9_-]{0,62}\.)*[a-z0-9_][a-z0-9_-]{0,62}$`)
	numeric  = regexp.MustCompile(`(^|\.)[0-9]+$`)
)

// ParseHosts returns the names and IP addresses for a certificate, each once. It accepts hosts as URLs have them, and drops scheme,
// brackets and port. An item may have several hosts between spaces.
func ParseHosts(items []string) (hosts []string, err error) {
	for _, item := range strings.Fields(strings.Join(items, " ")) {
		host, err := parseHost(item)
		if err != nil {
			return nil, fmt.Errorf("%q %w", item, err)
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	if len(hosts) == 0 {
		return nil, errors.New("no host is given; use names or IP addresses, such as n1.example.com,10.0.0.1")
	}
	return hosts, nil
}

func parseHost(item string) (string, error) {
	if strings.ContainsFunc(item, func(r rune) bool { return r > unicode.MaxASCII }) {
		return "", errors.New("is not ASCII; write an international name in its xn-- form")
	}
	invalid := errors.New("is no host; use names or IP addresses, separated by commas, such as n1.example.com,*.example.com,10.0.0.1")
	host := item
	if _, err := netip.ParseAddr(item); err != nil {
		if !strings.Contains(item, "://") {
			item = "https://" + item
		}
		u, err := url.Parse(item)
		if err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
			return "", invalid
		}
		host = u.Hostname()
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.WithZone("").Unmap().String(), nil
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if len(host) > maxHostName || !hostName.MatchString(host) || numeric.MatchString(host) {
		return "", invalid
	}
	return host, nil
}

// NodeHosts returns the names and IP addresses of node.crt in a directory. The error matches os.ErrNotExist if there is no such file.
func NodeHosts(dir string) ([]string, error) {
	c, err := readCertificate(filepath.Join(dir, "node.crt"))
	if err != nil {
		return nil, err
	}
	hosts := c.DNSNames
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return ParseHosts(hosts)
}
