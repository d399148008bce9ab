package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/net/idna"
)

// Host is a name or an IP address as clients send it in the Host header, in lower case and without a port.
type Host string

var hostName = regexp.MustCompile(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)

// UnmarshalText accepts a name or an address, also with a port or as a URL.
func (h *Host) UnmarshalText(text []byte) error {
	name := strings.ToLower(strings.TrimSpace(string(text)))
	if _, err := netip.ParseAddr(name); err != nil { // the end of a bare IPv6 address looks like a port
		name = hostOfURL(name)
	}
	if ip, err := netip.ParseAddr(name); err == nil && ip.Zone() == "" {
		*h = Host(ip.String())
		return nil
	}
	if ascii, err := idna.Lookup.ToASCII(name); err == nil {
		name = ascii
	}
	if name = strings.TrimSuffix(name, "."); !hostName.MatchString(name) {
		return fmt.Errorf("%q is no host name; list whole names without wildcards, such as private,db.example.com", text)
	}
	*h = Host(name)
	return nil
}

// hostOfURL returns the host of a URL that may lack its scheme. It returns "" if the URL is invalid, or has a user or a path.
func hostOfURL(text string) string {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return ""
	}
	return u.Hostname()
}
