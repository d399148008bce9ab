package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf16"
)

// maxFile bounds a PEM file. A bundle of all public authorities has about 250 KiB.
const maxFile = 4 << 20

// FileError says why a file cannot be used.
type FileError struct {
	Path string
	Err  error // its text names the file
}

func (e *FileError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *FileError) Unwrap() error { return e.Err }

// file is the content of a PEM file.
type file struct {
	path string
	text []byte
}

func (f file) errorf(format string, args ...any) error {
	return &FileError{f.path, fmt.Errorf("%s %w", f.path, fmt.Errorf(format, args...))}
}

func readFile(path string) (file, error) {
	f := file{path: path}
	r, err := os.Open(path)
	if err != nil {
		return f, &FileError{path, err}
	}
	defer r.Close()
	if f.text, err = io.ReadAll(io.LimitReader(r, maxFile+1)); err != nil {
		return f, &FileError{path, err}
	}
	if len(f.text) > maxFile {
		return f, f.errorf("is larger than %d MiB; give a PEM file", maxFile>>20)
	}
	return f, nil
}

// tidy undoes what editors, shells and concatenation do to PEM: byte-order marks, CR as line end, \n spelled out, and a missing line
// end between two files.
var tidy = strings.NewReplacer("\ufeff", "", "\r", "\n", `\n`, "\n", "----------BEGIN", "-----\n-----BEGIN")

// blocks returns the PEM blocks of the file. It also accepts UTF-16 and indented lines.
func (f file) blocks() (out []*pem.Block) {
	var clean []byte
	for line := range strings.Lines(tidy.Replace(decodeUTF16(f.text))) {
		if line = strings.TrimSpace(line); line != "" {
			clean = append(append(clean, line...), '\n')
		}
	}
	for block, rest := pem.Decode(clean); block != nil; block, rest = pem.Decode(rest) {
		out = append(out, block)
	}
	return out
}

// decodeUTF16 converts text with the byte-order mark that Windows PowerShell writes. It returns other text unchanged.
func decodeUTF16(b []byte) string {
	if !bytes.HasPrefix(b, []byte{0xff, 0xfe}) {
		return string(b)
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = binary.LittleEndian.Uint16(b[2*i:])
	}
	return string(utf16.Decode(units))
}

// lacks explains why the file has no certificate, or no key. tool is the openssl command that converts one.
func (f file) lacks(what, tool string) error {
	const derSequence = 0x30
	blocks := f.blocks()
	switch {
	case len(blocks) > 0:
		return f.errorf("has no %s, but a block %q; give the file with the %s", what, blocks[0].Type, what)
	case len(f.text) == 0:
		return f.errorf("has no %s: it is empty", what)
	case bytes.Contains(f.text, []byte("-----BEGIN")):
		return f.errorf("has no %s: its PEM is cut off or damaged; copy it again, from the BEGIN line to the END line", what)
	case len(f.text) > 1 && f.text[0] == derSequence && f.text[1] >= 0x77: // the length of the shortest key
		return f.errorf("has no %s in PEM, but binary data; convert it with openssl %s -inform der -in FILE, or PKCS #12 with openssl pkcs12 -nodes -in FILE", what, tool)
	}
	return f.errorf("has no %s in PEM", what)
}

// certificates returns at least one certificate, or an error.
func (f file) certificates() (out []*x509.Certificate, err error) {
	for _, block := range f.blocks() {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, f.errorf("has a certificate that cannot be read: %w", err)
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, f.lacks("certificate", "x509")
	}
	return out, nil
}

// pool skips certificates that cannot be read, because bundles of public authorities have some.
func (f file) pool() (*x509.CertPool, error) {
	pool, found := x509.NewCertPool(), false
	for _, block := range f.blocks() {
		found = pool.AppendCertsFromPEM(pem.EncodeToMemory(block)) || found
	}
	if !found {
		return nil, f.lacks("certificate", "x509")
	}
	return pool, nil
}

func (f file) key() (crypto.Signer, error) {
	for _, block := range f.blocks() {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, f.errorf("is encrypted with a passphrase; write the key without one: openssl pkey -in FILE -out NEW-FILE")
		}
		if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if key, ok := parsed.(crypto.Signer); ok {
			return key, nil
		}
		return nil, f.errorf("has a block %q that is no RSA, ECDSA or Ed25519 key for TLS", block.Type)
	}
	return nil, f.lacks("key", "pkey")
}

func isKeyOf(key crypto.Signer, c *x509.Certificate) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// keyPair returns a certificate with its key, and the parsed chain.
func keyPair(certFile, keyFile file) (*tls.Certificate, []*x509.Certificate, error) {
	chain, certErr := certFile.certificates()
	key, keyErr := keyFile.key()
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, nil, err
	}
	switch at := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return isKeyOf(key, c) }); {
	case at < 0:
		return nil, nil, keyFile.errorf("is not the key of %s; give the key and the certificate that were made together", certFile.path)
	case at > 0:
		return nil, nil, certFile.errorf("has the certificate of %s in place %d; put it first, and its authorities after it", keyFile.path, at+1)
	}
	pair := &tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, chain, nil
}

// ReadPool returns the authorities in a PEM file. An error is a *FileError.
func ReadPool(path string) (*x509.CertPool, error) {
	f, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return f.pool()
}

// ReadPair returns a certificate with its key. Both may be in one file. An error wraps a *FileError.
func ReadPair(certPath, keyPath string) (*tls.Certificate, error) {
	certFile, err := readFile(certPath)
	if err != nil {
		return nil, err
	}
	keyFile, err := readFile(keyPath)
	if err != nil {
		return nil, err
	}
	pair, _, err := keyPair(certFile, keyFile)
	return pair, err
}

func readCertificate(path string) (*x509.Certificate, error) {
	f, err := readFile(path)
	if err != nil {
		return nil, err
	}
	chain, err := f.certificates()
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}
