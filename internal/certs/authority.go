// Package certs makes certificates for HTTPS, reads PEM files, and reloads those of a node when they change. It knows nothing of
// HTTP. It owns no goroutine: a node runs [Server.Watch].
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Lives of certificates.
const (
	authorityLife = 10 * 365 * 24 * time.Hour
	leafLife      = 825 * 24 * time.Hour // Apple's systems refuse certificates that live longer
	backdate      = time.Hour            // for clients whose clocks are late
)

// Authority signs the certificates of a cluster. Its files are ca.crt and ca.key.
type Authority struct {
	dir  string
	cert *x509.Certificate
	key  crypto.Signer
}

// OpenAuthority returns the authority of a directory, and makes both if they do not exist.
func OpenAuthority(dir string) (*Authority, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	a := &Authority{dir: dir}
	certPath, keyPath := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")
	cert, err := readCertificate(certPath)
	missing := errors.Is(err, os.ErrNotExist)
	if !missing {
		if err != nil {
			return nil, err
		}
		if _, err := os.Stat(keyPath); err != nil {
			return nil, fmt.Errorf("%w; certificates are signed with this key, so put it beside %s, or run the command where it is", err, certPath)
		}
	}
	if a.key, err = keyIn(keyPath); err != nil {
		return nil, err
	}
	if missing {
		a.cert = template("Dunlin cluster", authorityLife) // signs itself
		a.cert.IsCA, a.cert.MaxPathLenZero, a.cert.BasicConstraintsValid, a.cert.KeyUsage = true, true, true, x509.KeyUsageCertSign
		if cert, err = a.sign(certPath, a.cert, a.key); err != nil {
			return nil, err
		}
	}
	a.cert = cert
	switch {
	case !isKeyOf(a.key, cert):
		return nil, fmt.Errorf("%s is not the key of %s", keyPath, certPath)
	case cert.Version == 3 && !cert.IsCA:
		return nil, fmt.Errorf("%s is not the certificate of an authority, and clients would refuse what it signs; %s", certPath, a.renewal())
	case time.Now().After(cert.NotAfter):
		return nil, fmt.Errorf("%s expired on %s; %s", certPath, cert.NotAfter.Format(time.DateOnly), a.renewal())
	}
	return a, nil
}

// renewal is the advice for an authority that ends. Its key stays, so the certificates that it has signed stay valid.
func (a *Authority) renewal() string {
	return fmt.Sprintf("to renew the authority, delete %s, run this command again, and give the new file to all clients", filepath.Join(a.dir, "ca.crt"))
}

// Warning is not empty if the authority ends so soon that it shortens the life of new certificates.
func (a *Authority) Warning() string {
	if time.Until(a.cert.NotAfter) >= leafLife {
		return ""
	}
	return fmt.Sprintf("the certificate ends with its authority on %s; %s", a.cert.NotAfter.Format(time.DateOnly), a.renewal())
}

// Node makes node.crt, and node.key if it does not exist, for nodes that clients reach by these hosts. See ParseHosts for their forms.
func (a *Authority) Node(hosts []string) error {
	hosts, err := ParseHosts(hosts)
	if err != nil {
		return err
	}
	const maxCommonName = 64 // by RFC 5280; clients do not compare it with the host
	t := template(hosts[0][:min(len(hosts[0]), maxCommonName)], leafLife)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return a.issue("node", t)
}

// CopyForNodes copies the files that a node needs to another directory. These are all but ca.key and the files of clients.
func (a *Authority) CopyForNodes(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		mode os.FileMode
	}{{"ca.crt", 0o644}, {"secret", 0o600}, {"node.key", 0o600}, {"node.crt", 0o644}} {
		text, err := os.ReadFile(filepath.Join(a.dir, f.name))
		if err != nil {
			return err
		}
		if err := replace(filepath.Join(dir, f.name), text, f.mode); err != nil {
			return err
		}
	}
	return nil
}

// Client makes the certificate of a user, and its key if it does not exist. Their files have the user's name.
func (a *Authority) Client(user string) error {
	t := template(user, leafLife)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return a.issue(user, t)
}

func template(name string, life time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-backdate), NotAfter: now.Add(life)}
}

// issue replaces only the certificate of an existing key, so that a node never reads a pair of which half is new.
func (a *Authority) issue(name string, template *x509.Certificate) error {
	key, err := keyIn(filepath.Join(a.dir, name+".key"))
	if err != nil {
		return err
	}
	if template.NotAfter.After(a.cert.NotAfter) { // clients refuse it from then on, and a node reports only the end of its own files
		template.NotAfter = a.cert.NotAfter
	}
	_, err = a.sign(filepath.Join(a.dir, name+".crt"), template, key)
	return err
}

func (a *Authority) sign(path string, template *x509.Certificate, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	if err := replace(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// keyIn reads a private key, or makes one if the file does not exist.
func keyIn(path string) (crypto.Signer, error) {
	f, err := readFile(path)
	if errors.Is(err, os.ErrNotExist) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return nil, err
		}
		return key, replace(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
	}
	if err != nil {
		return nil, err
	}
	return f.key()
}

// MakeSecret writes a random secret for the nodes of a cluster, unless the file exists.
func MakeSecret(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return replace(path, []byte(rand.Text()+"\n"), 0o600)
}

// replace writes a file at once: a reader gets the old text or the new one.
func replace(path string, text []byte, mode os.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(text)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
