package certs

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestPEMAsPeopleSaveIt(t *testing.T) {
	dir, _ := made(t)
	cert, ca, key := read(t, dir, "node.crt"), read(t, dir, "ca.crt"), read(t, dir, "node.key")
	replacing := func(old, with string) func(string) string {
		return func(s string) string { return strings.ReplaceAll(s, old, with) }
	}
	for name, save := range map[string]func(string) string{
		"byte-order marks": replacing("-----BEGIN", "\ufeff-----BEGIN"),
		"CRLF":             replacing("\n", "\r\n"),
		"CR":               replacing("\n", "\r"),
		"indented":         replacing("\n", "\n    "),
		"out of JSON":      replacing("\n", `\n`),
		"no line between":  replacing("-----\n-----BEGIN", "----------BEGIN"),
		"text before":      replacing("-----BEGIN", "Bag Attributes\n-----BEGIN"),
		"UTF-16": func(s string) string {
			b, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+s)))
			return string(b)
		},
	} {
		write(t, dir, "saved.pem", save(cert+ca+key))
		path := filepath.Join(dir, "saved.pem")
		if pair, err := ReadPair(path, path); err != nil || len(pair.Certificate) != 2 || pair.Leaf.DNSNames[0] != "n1" {
			t.Errorf("%s: %v", name, err)
		}
		write(t, dir, "saved.pem", save(ca))
		if pool, err := ReadPool(path); err != nil || !pool.Equal(roots(t, dir)) {
			t.Errorf("%s, as authority: %v", name, err)
		}
	}
}

func TestRefusalsOfPEMNameTheCause(t *testing.T) {
	dir, _ := made(t)
	cert, ca, key := read(t, dir, "node.crt"), read(t, dir, "ca.crt"), read(t, dir, "node.key")
	der := func(text string) string {
		block, _ := pem.Decode([]byte(text))
		return string(block.Bytes)
	}
	legacy := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED"}, Bytes: []byte("x")})
	for _, c := range []struct{ cert, key, blamed, want string }{
		{cert, strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), "key", "passphrase"},
		{cert, string(legacy), "key", "passphrase"},
		{cert, strings.ReplaceAll(cert, "CERTIFICATE", "OPENSSH PRIVATE KEY"), "key", "no RSA, ECDSA or Ed25519 key"},
		{cert, der(key), "key", "openssl pkey -inform der"},
		{cert, "", "key", "empty"},
		{cert, read(t, dir, "ca.key"), "key", "is not the key of"},
		{der(cert), key, "cert", "openssl x509 -inform der"},
		{key, cert, "cert", `no certificate, but a block "PRIVATE KEY"`},
		{cert[:200], key, "cert", "cut off"},
		{ca + cert, key, "cert", "put it first"},
		{strings.Repeat("x", maxFile+1), key, "cert", "larger than 4 MiB"},
	} {
		write(t, dir, "cert", c.cert)
		write(t, dir, "key", c.key)
		_, err := ReadPair(filepath.Join(dir, "cert"), filepath.Join(dir, "key"))
		if e, ok := errors.AsType[*FileError](err); !ok || filepath.Base(e.Path) != c.blamed || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q about %s", err, c.want, c.blamed)
		}
	}
}

// openssl ecparam -genkey writes the parameters, and then the key in the form of SEC 1.
func TestAnAuthorityWithAKeyOfOpenSSL(t *testing.T) {
	dir, a := made(t)
	der, err := x509.MarshalECPrivateKey(a.key.(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	parameters := pem.EncodeToMemory(&pem.Block{Type: "EC PARAMETERS", Bytes: []byte("x")})
	write(t, dir, "ca.key", string(parameters)+string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	if _, err := OpenAuthority(dir); err != nil {
		t.Error(err)
	}
}

func FuzzPEM(f *testing.F) {
	f.Add([]byte("\xff\xfe-\x00-"))
	f.Add([]byte("-----BEGIN CERTIFICATE-----\rAAAA\r-----END CERTIFICATE----------BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if pair, _, err := keyPair(file{"f", text}, file{"f", text}); (pair == nil) == (err == nil) {
			t.Errorf("%v, %v", pair, err)
		}
	})
}
