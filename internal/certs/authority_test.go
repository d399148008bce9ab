package certs

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHostsAsURLsHaveThem(t *testing.T) {
	for given, want := range map[string]string{
		"[::1]": "::1", "[::1]:8443": "::1", "::1": "::1", "N1.Example.com.:8443": "n1.example.com", " n1, n2 n1,": "n1,n2",
		"https://n1:8443/": "n1", "*.example.com": "*.example.com", "app_n1_1": "app_n1_1", "10.0.0.1:8443": "10.0.0.1",
	} {
		if got, err := ParseHosts(strings.Split(given, ",")); err != nil || strings.Join(got, ",") != want {
			t.Errorf("%q: %q, %v, want %s", given, got, err, want)
		}
	}
	for _, given := range []string{"", " ", ":8443", "n1;n2", "10.0.0.0/24", "10.0.0.256", "n1@10.0.0.1:8200", "*", "a.*.com", "a..b", "bücher.de", "$HOSTS", "DNS:n1"} {
		if got, err := ParseHosts([]string{given}); err == nil {
			t.Errorf("%q was accepted as %q", given, got)
		}
	}
}

// A renewal parses the hosts of the old certificate again.
func FuzzParseHosts(f *testing.F) {
	f.Add("https://N1.:8443/ [fe80::1%25eth0] *.a_b")
	f.Fuzz(func(t *testing.T, text string) {
		if hosts, err := ParseHosts([]string{text}); err == nil {
			if again, err := ParseHosts(hosts); err != nil || !slices.Equal(again, hosts) {
				t.Errorf("%q became %q, then %q, %v", text, hosts, again, err)
			}
		}
	})
}

func TestCertificatesEndWithTheirAuthority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, a := made(t)
		if err := a.Client("ada"); err != nil || a.Warning() != "" {
			t.Fatal(err, a.Warning())
		}
		leaf := func(name string) *x509.Certificate {
			c, err := readCertificate(filepath.Join(dir, name+".crt"))
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		time.Sleep(authorityLife - 48*time.Hour)
		if err := a.Node([]string{"n1"}); err != nil || !strings.Contains(a.Warning(), "delete "+filepath.Join(dir, "ca.crt")) {
			t.Fatal(err, a.Warning())
		}
		short := leaf("node")
		if left := time.Until(short.NotAfter); left != 48*time.Hour {
			t.Errorf("the certificate ends in %s", left)
		}

		time.Sleep(49 * time.Hour)
		if _, err := OpenAuthority(dir); err == nil || !strings.Contains(err.Error(), "expired") {
			t.Errorf("an authority that has ended: %v", err)
		}
		if err := os.Remove(filepath.Join(dir, "ca.crt")); err != nil { // as the message advises
			t.Fatal(err)
		}
		a, err := OpenAuthority(dir)
		if err == nil {
			err = a.Node([]string{"n1"})
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := leaf("node").Verify(x509.VerifyOptions{Roots: roots(t, dir), DNSName: "n1"}); err != nil || time.Until(leaf("node").NotAfter) != leafLife {
			t.Errorf("after the renewal: %v, until %s", err, leaf("node").NotAfter)
		}
		if err := short.CheckSignatureFrom(a.cert); err != nil {
			t.Errorf("the renewed authority does not cover an older certificate: %v", err)
		}
	})
}
